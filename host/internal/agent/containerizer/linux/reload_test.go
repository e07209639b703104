//go:build linux && !cgroups2

package linux_test

import (
	"context"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// pausing is an isolator that pauses each launch between the Launch and Start calls.
type pausing struct {
	*recorder
	arrived, resume chan struct{}
}

func (p pausing) Isolate(context.Context, isolator.IsolateRequest) error {
	p.arrived <- struct{}{}
	<-p.resume
	return nil
}

// A container whose command hasn't started yet dies with the runtime's process. So reloading the runtime waits for
// the launch to finish, and a crash of the runtime fails the launch.
func TestRuntimeEndsDuringLaunch(t *testing.T) {
	t.Parallel()
	p := pausing{newRecorder("pausing", &journal{}), make(chan struct{}), make(chan struct{})}
	r := newRig(t, func(c *launcher.Config) {
		c.Isolators = []containerizer.IsolatorInstance{{Name: "pausing", Isolator: p}}
	})
	a := r.c.(*agent)
	first := a.runtime().Status().PID
	r.c.Launch(t.Context(), r.shell("reloaded", "exit 3"))
	<-p.arrived
	reloaded := make(chan error, 1)
	go func() { reloaded <- a.plugins.Reload(t.Context(), a.runtime().Spec()) }()
	until(t, "the reload holds other calls back", func() bool {
		ctx, stop := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer stop()
		pinned, release := a.runtime().Pin(ctx)
		release()
		return pinned == ctx || a.runtime().Status().PID != first
	})
	p.resume <- struct{}{}
	want[containerizer.Started](r, "reloaded")
	if e, err := want[containerizer.Exited](r, "reloaded"), <-reloaded; e.WaitStatus != 3<<8 || err != nil {
		t.Errorf("got %+v; the reload returned %v", e, err)
	}

	r.c.Launch(t.Context(), r.shell("crashed", "echo ran"))
	<-p.arrived
	second := a.runtime().Status().PID
	if err := syscall.Kill(second, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	until(t, "the runtime has ended", func() bool { return !alive(second) })
	p.resume <- struct{}{}
	if e := want[containerizer.Failed](r, "crashed"); !strings.Contains(e.Message, "runtime was restarted") || r.read("crashed", "stdout") != "" {
		t.Errorf("got %+v", e)
	}
}

// A check runs in a guest, which is a nested container without its own mezzo-init. Reloading the runtime kills all of the
// check's processes. That doesn't count as a failed check.
func TestReloadSkipsRunningCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	s := r.nested("group", "task", "exec tail -f /dev/null")
	s.Probes = []containerizer.Probe{{Kind: containerizer.ProbeCommand, Command: containerizer.Command{Shell: true, Value: "touch checking; sleep 1000; true"}}}
	pid := r.launch(r.group("group"), s)
	r.c.Probe(t.Context(), "task", s.Probes[0])
	r.awaitFile("task", "checking")
	a := r.c.(*agent)
	if err := a.plugins.Reload(t.Context(), a.runtime().Spec()); err != nil {
		t.Fatal(err)
	}
	if e := want[containerizer.Probed](r, "task"); e.Outcome != containerizer.ProbeSkipped {
		t.Errorf("got %+v", e)
	}
	awaitPrograms(t, pid, "mezzo-init tail")
}
