//go:build linux

package launcher_test

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/launcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/posix"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Isolators see a container before its command starts, and all get the same merged plan.
func TestPluginOrder(t *testing.T) {
	t.Parallel()
	first, last := newFake("first"), newFake("last")
	first.quiet = true
	first.plan = isolator.Plan{Env: []string{"A=b"}, RootFS: []isolator.Mount{{Destination: "/", Type: "overlay"}}, Devices: []isolator.Device{{Path: "/dev/x", Type: "c"}}}
	last.plan = isolator.Plan{Handle: isolator.Handle{HandleVersion: 3, Data: []byte("mine")}, Hostname: "h"}
	r := newRig(t, first, last)
	r.launch("c1")
	if e := next[containerizer.Started](r); e.Pid != 0 {
		t.Errorf("got %+v", e)
	}
	last.end("c1") <- isolator.ExitStatus{Code: 3, Known: true}
	if e := next[containerizer.Exited](r); e.WaitStatus != 3<<8 || !e.Known {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
	for _, want := range []struct {
		of    *fake
		calls string
	}{
		{first, "first.Recover |first.Prepare c1|first.Isolate c1 0|first.Cleanup c1"},
		{last, "last.Recover |last.Prepare c1|last.Launch c1|last.Isolate c1 0|last.Start c1|last.Wait c1|last.Cleanup c1"},
	} {
		if got := strings.Join(want.of.called(), "|"); got != want.calls {
			t.Errorf("got %s, want %s", got, want.calls)
		}
	}
	s, p := last.launched()
	if s.Path != "/bin/sh" || !slices.Equal(s.Args, []string{"sh", "-c", "exit 0"}) || !slices.Contains(s.Env, "A=b") || !slices.Contains(s.Env, "OWN=1") || string(s.Container.Handle.Data) != "mine" {
		t.Errorf("Launch got the spec %+v", s)
	}
	if len(p.Mounts) == 0 || p.Mounts[0].Source != filepath.Join(r.dir, "c1") || p.Mounts[0].Destination != "/mnt/mesos/sandbox" {
		t.Errorf("Launch got the mounts %+v, want the sandbox first", p.Mounts)
	}
	p.Mounts = first.isolated.Mounts
	if !reflect.DeepEqual(p, first.isolated) {
		t.Errorf("Isolate got the plan %+v, Launch got %+v", first.isolated, p)
	}
	if len(p.RootFS) != 1 || p.Hostname != "h" || len(p.Devices) != 1 || len(p.Rlimits) != 1 || p.Rlimits[0].Hard != 2 {
		t.Errorf("Launch got the plan %+v", p)
	}
}

func TestLaunchUsedID(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	if err := r.l.Launch(t.Context(), containerizer.Spec{ID: "c1"}); err == nil || !strings.Contains(err.Error(), `"c1": the id is in use`) {
		t.Errorf("got %v", err)
	}
	r.silent(50 * time.Millisecond)
	f.end("c1") <- isolator.ExitStatus{Known: true}
	next[containerizer.Exited](r)
	next[containerizer.Cleaned](r)
}

// Whoever has dismissed a container and seen Cleaned can use its id again.
func TestIDIsFreeAfterCleaned(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	waiting := make(chan int, 1)
	f.onCleanup = func() { r.l.Destroy(t.Context(), "c1") }
	r.store.onDelete = func() { waiting <- len(r.l.Events()) }
	r.launch("c1")
	next[containerizer.Started](r)
	f.end("c1") <- isolator.ExitStatus{Known: true}
	if n := <-waiting; n != 1 {
		t.Fatalf("%d events came before the checkpoint was deleted, want only Exited", n)
	}
	next[containerizer.Exited](r)
	next[containerizer.Cleaned](r)
	r.launch("c1")
	next[containerizer.Started](r)
}

func TestPluginTwoLaunchers(t *testing.T) {
	t.Parallel()
	r := newRig(t, newFake("one"), newFake("two"))
	r.launch("c1")
	if e := next[containerizer.Failed](r); !strings.Contains(e.Message, `"one" and "two" both want to start this container`) {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
}

// What only a container with a mezzo-init can have is refused, before the plugin sees any of it.
func TestPluginWithoutInit(t *testing.T) {
	t.Parallel()
	r := newRig(t, newFake("one"))
	for says, spec := range map[string]containerizer.Spec{
		"have secrets":                    {Command: containerizer.Command{Shell: true, Value: "exit 0", Environment: []containerizer.Variable{{Name: "PASSWORD", Value: "x", Secret: true}}}},
		"be privileged":                   {Linux: containerizer.Linux{Privileged: true}},
		"share the agent's PID namespace": {Linux: containerizer.Linux{SharePID: true}},
	} {
		spec.ID = strings.Fields(says)[0] // an ID stays in use for a moment after Cleaned
		spec.Sandbox = filepath.Join(r.dir, spec.ID)
		if err := r.l.Launch(t.Context(), spec); err != nil {
			t.Fatal(err)
		}
		if e := next[containerizer.Failed](r); !strings.Contains(e.Message, `isolator "one" starts this container, which can't `+says) {
			t.Errorf("message %q", e.Message)
		}
		next[containerizer.Cleaned](r)
		r.l.Destroy(t.Context(), spec.ID)
	}
}

// If a launch fails before the command starts, the next launcher finds that the container never started.
func TestPluginFails(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"Launch", "Isolate", "Start"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			f := newFake("one")
			f.answering(method, sdk.Errorf(sdk.ResourceExhausted, "out of devices"))
			r := newRig(t, f)
			r.launch("c1")
			if e := next[containerizer.Failed](r); !strings.Contains(e.Message, `isolator "one": `) || !strings.Contains(e.Message, "out of devices") {
				t.Errorf("got %+v", e)
			}
			next[containerizer.Cleaned](r)
			if !f.noted("one.Cleanup c1") {
				t.Error("the container wasn't cleaned up")
			}
			r.restart()
			if len(r.recovered) != 1 || r.recovered[0].State != containerizer.Unstarted {
				t.Errorf("the next launcher recovered %+v", r.recovered)
			}
		})
	}
}

// The launcher rejects a pid that doesn't exist or belongs to another container.
func TestPluginWrongPid(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	f.saying(1 << 22)
	r := newRig(t, f)
	r.launch("c1")
	if e := next[containerizer.Failed](r); !strings.Contains(e.Message, "doesn't exist or belongs to another container") || f.bug() == "" {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
	f.saying(sleeper(t).Process.Pid)
	r.launch("c2")
	next[containerizer.Started](r)
	r.launch("c3")
	next[containerizer.Failed](r)
	next[containerizer.Cleaned](r)
}

// sleeper starts a process that can be a container's first one.
func sleeper(t *testing.T) *exec.Cmd {
	t.Helper()
	cmd := exec.Command("sleep", "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	return cmd
}

// A container whose first process is running hasn't ended, whatever its plugin says.
func TestPluginEarlyWait(t *testing.T) {
	t.Parallel()
	f, process := newFake("one"), sleeper(t)
	f.saying(process.Process.Pid)
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	f.end("c1") <- isolator.ExitStatus{Known: true}
	r.eventually("the wrong answer is reported", func() bool { return strings.Contains(f.bug(), "has ended, but its first process") })
	r.silent(50 * time.Millisecond)
	if err := process.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	f.end("c1") <- isolator.ExitStatus{Code: 4, Known: true}
	if e := next[containerizer.Exited](r); e.WaitStatus != 4<<8 {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
}

// There is no warning if a container has ended before it could be watched.
func TestPluginLateWatch(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	f.late = true
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	f.end("c1") <- isolator.ExitStatus{Known: true}
	next[containerizer.Exited](r)
	next[containerizer.Cleaned](r)
	r.close()
	if strings.Contains(r.log.String(), "could not watch") {
		t.Error(r.log.String())
	}
}

// While a container's state is unknown, it counts as running. If its plugin doesn't know the container, it has ended.
func TestPluginUnknown(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	f.answering("Wait", errors.New("internal error"))
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	r.silent(200 * time.Millisecond)
	f.answering("Wait", sdk.Errorf(sdk.NotFound, "there is no such container"))
	if e := next[containerizer.Exited](r); e.Known {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
}

// Signals go to the plugin in order. If the plugin refuses SIGKILL, Cleanup ends the container.
func TestPluginSignals(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	for _, id := range []string{"c1", "c2"} {
		r.launch(id)
		next[containerizer.Started](r)
	}
	if err := r.l.Kill(t.Context(), "c1", syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	r.l.Destroy(t.Context(), "c1")
	if e := next[containerizer.Exited](r); e.WaitStatus != 9 || !e.Known {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
	calls := f.called()
	if term, kill := slices.Index(calls, "one.Signal c1 15"), slices.Index(calls, "one.Signal c1 9"); term < 0 || kill < term {
		t.Errorf("the calls were %v, want signal 15 before signal 9", calls)
	}
	f.answering("Signal", sdk.Errorf(sdk.FailedPrecondition, "signals aren't supported"))
	r.l.Destroy(t.Context(), "c2")
	if e := next[containerizer.Exited](r); e.WaitStatus != 9 || !f.noted("one.Cleanup c2") {
		t.Errorf("got %+v after the calls %v", e, f.called())
	}
	next[containerizer.Cleaned](r)
}

// A container continues after a restart of the launcher. Its end is reported again after every restart until the
// container is destroyed.
func TestPluginRecovers(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	r.restart()
	if len(r.recovered) != 1 || r.recovered[0].State != containerizer.Running {
		t.Fatalf("recovered %+v", r.recovered)
	}
	r.eventually("the command is started and waited for again", func() bool {
		calls := f.called()
		return len(calls) > 4 && slices.Equal(calls[len(calls)-3:], []string{"one.Recover ", "one.Start c1", "one.Wait c1"})
	})
	f.end("c1") <- isolator.ExitStatus{Signal: 15, Known: true}
	if e := next[containerizer.Exited](r); e.WaitStatus != 15 {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
	f.answering("Wait", sdk.Errorf(sdk.NotFound, "the container was cleaned up"))
	r.restart()
	if len(r.recovered) != 1 || r.recovered[0].State != containerizer.Ended || r.recovered[0].WaitStatus != 15 || !r.recovered[0].Known {
		t.Fatalf("recovered %+v", r.recovered)
	}
	next[containerizer.Exited](r)
	next[containerizer.Cleaned](r)
	r.l.Destroy(t.Context(), "c1")
	r.eventually("the container is forgotten", func() bool { return r.store.record("c1") == "" })
}

func TestIsolatorLearnsWhoseContainersItRecovered(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	spec := containerizer.Spec{ID: "c1", Principal: "shop", Sandbox: filepath.Join(r.dir, "c1"), Command: containerizer.Command{Shell: true, Value: "exit 0"}}
	if err := r.l.Launch(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	next[containerizer.Started](r)
	r.close()
	f.charged.Clear()
	r.start()
	r.eventually("the isolator knows the principal", func() bool {
		principal, _ := f.charged.Load("c1")
		return principal == "shop"
	})
}

// Recovery fails if the isolator that has started a container is no longer configured.
func TestPluginGone(t *testing.T) {
	t.Parallel()
	r := newRig(t, newFake("one"))
	r.launch("c1")
	next[containerizer.Started](r)
	l, err := posix.New(launcher.Config{Instance: "test", RuntimeDir: filepath.Join(r.dir, "other"), InitPath: "/bin/true", FetchPath: "/bin/true", Store: r.store, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, err = l.Recover(t.Context(), []containerizer.Checkpoint{{ID: "c1", Record: []byte(r.store.record("c1"))}})
	if err == nil || !strings.Contains(err.Error(), "c1") || !strings.Contains(err.Error(), `isolator "one"`) {
		t.Errorf("got %v", err)
	}
	_ = os.RemoveAll(filepath.Join(r.dir, "other"))
}

// If a container can't be cleaned up, the agent hears of its end nevertheless, and the launcher goes on trying.
func TestCleanedUpLater(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	f.answering("Cleanup", sdk.Errorf(sdk.FailedPrecondition, "the switch is down"))
	f.end("c1") <- isolator.ExitStatus{Known: true}
	next[containerizer.Exited](r)
	if e := next[containerizer.Cleaned](r); e.Err == nil {
		t.Error("Cleaned has no error")
	}
	r.l.Destroy(t.Context(), "c1")
	f.answering("Cleanup", nil)
	before := len(f.called())
	r.eventually("the launcher calls Cleanup again", func() bool { return len(f.called()) > before })
}

// SIGKILL must get through, even if a tenant has filled the signal queue while the plugin was down.
func TestPluginGetsKillDespiteFullQueue(t *testing.T) {
	t.Parallel()
	f := newFake("one")
	r := newRig(t, f)
	r.launch("c1")
	next[containerizer.Started](r)
	f.answering("Signal", sdk.Errorf(sdk.Unavailable, "restarting"))
	send := func() error { return r.l.Kill(t.Context(), "c1", syscall.SIGHUP) }
	_ = send()
	r.eventually("the first signal has left the queue", func() bool { return f.noted("one.Signal c1 1") })
	for range 32 {
		_ = r.l.Kill(t.Context(), "c1", syscall.SIGINT)
	}
	for send() == nil {
	}
	r.l.Destroy(t.Context(), "c1")
	r.eventually("SIGKILL has overtaken the others", func() bool { return f.noted("one.Signal c1 9") })
	f.answering("Signal", nil)
	if e := next[containerizer.Exited](r); e.WaitStatus != 9 {
		t.Errorf("got %+v", e)
	}
	next[containerizer.Cleaned](r)
}
