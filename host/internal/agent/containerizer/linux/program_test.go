//go:build linux

package linux_test

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// Root in an image can reach mezzo-init's executable by running /proc/self/exe in a session. If it could change the file's mode, no
// container would start any more.
func TestRootCannotChangeInit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.c.Launch(t.Context(), r.shell("a", "exec sleep 1000"))
	program := fmt.Sprintf("/proc/%d/exe", want[containerizer.Started](r, "a").Pid)
	if err := os.Chmod(program, 0); !errors.Is(err, syscall.EROFS) {
		t.Errorf("changing the mode: got %v, want EROFS", err)
	}
	r.runToEnd(r.shell("b", "true"))
}
