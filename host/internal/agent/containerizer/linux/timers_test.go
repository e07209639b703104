//go:build linux

package linux_test

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// mezzo-init's Go runtime is started with imprecise timers, so that it doesn't wake up all the time. The command's are as usual.
func TestOnlyInitHasImpreciseTimers(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	const usual = "50000\n" // our own value won't do: it's higher while another test starts a mezzo-init
	spec := r.shell("timers", "cat /proc/self/timerslack_ns; sleep 300")
	r.c.Launch(context.Background(), spec)
	started := want[containerizer.Started](r, spec.ID)
	until(t, "the command's output", func() bool { return strings.HasSuffix(r.read(spec.ID, "stdout"), "\n") })
	if got := r.read(spec.ID, "stdout"); got != usual {
		t.Errorf("the command's timers have a slack of %s, want %s", got, usual)
	}
	threads, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(started.Pid), "task"))
	if err != nil {
		t.Fatal(err)
	}
	for _, thread := range threads {
		if slack, err := os.ReadFile("/proc/" + thread.Name() + "/timerslack_ns"); err == nil && len(slack) > len(usual) {
			return
		}
	}
	t.Error("no thread of mezzo-init has imprecise timers")
}
