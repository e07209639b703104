//go:build linux

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// Before killing a container, agents of earlier releases record their intent in the status file. If such an agent dies
// before the kill, the next agent kills the container.
func TestDestroyedBeforeRestart(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.c.Launch(t.Context(), r.shell("a", "exec sleep 1000"))
	want[containerizer.Started](r, "a")
	status, err := os.OpenFile(filepath.Join(r.config.RuntimeDir, r.config.Instance, "a"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = status.Write(initproto.AppendRecord(nil, initproto.Killed, 0))
	if err = errors.Join(err, status.Close()); err != nil {
		t.Fatal(err)
	}
	r.restart()
	if exited := want[containerizer.Exited](r, "a"); !exited.Known || exited.WaitStatus != int(syscall.SIGKILL) {
		t.Errorf("got %+v, want an end by SIGKILL", exited)
	}
}
