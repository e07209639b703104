//go:build linux && !cgroups2

package linux_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/posix"
)

// worker is a script that reports each SIGTERM. After a SIGTERM, it exits once the sandbox has a file named "go". Its only
// child is a sleep that ignores the signal.
const worker = `trap 'echo $1 signaled; stop=1' TERM; echo $1 ready
until [ "$stop" ] && [ -e go ]; do (trap '' TERM; exec sleep 0.02); done 2>/dev/null; echo $1 done`

// withWorker returns a script that saves the worker script as the file "worker", and then runs command.
func withWorker(command string) string { return "cat >worker <<'END'\n" + worker + "\nEND\n" + command }

func (r *rig) stopTask(id string, told bool) {
	r.t.Helper()
	if err := r.c.Stop(r.t.Context(), id, told); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) letGo(id string) {
	r.t.Helper()
	if err := os.WriteFile(filepath.Join(r.sandbox(id), "go"), nil, 0o644); err != nil {
		r.t.Fatal(err)
	}
}

// eachKind calls f for each way in which a command can be run.
func eachKind(t *testing.T, f func(t *testing.T, r *rig, spec func(command string) containerizer.Spec)) {
	t.Helper()
	for _, kind := range []string{"plain", "image", "nested", "posix"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := withNames(t)
			spec := func(command string) containerizer.Spec { return r.shell(kind, withWorker(command)) }
			switch kind {
			case "nested":
				r.launch(r.group("group"), r.nested("group", "neighbor", "setsid sleep 1000 & exec sleep 1000"))
				spec = func(command string) containerizer.Spec { return r.nested("group", kind, withWorker(command)) }
			case "posix":
				r = newRig(t)
				l, err := posix.New(r.config)
				if err == nil {
					_, err = l.Recover(t.Context(), nil)
				}
				if err != nil || r.c.Close() != nil {
					t.Fatal(err)
				}
				r.c = l
			}
			f(t, r, spec)
		})
	}
}

// The shell dies at once, and leaves three processes behind: a plain child, a process in another session, and a daemon. Each
// gets the signal exactly once, and then gets as much time to exit as it needs.
func TestGraceCoversAllProcesses(t *testing.T) {
	t.Parallel()
	names := []string{"child", "session", "daemon"}
	eachKind(t, func(t *testing.T, r *rig, spec func(string) containerizer.Spec) {
		s := spec("(setsid sh worker daemon &); setsid sh worker session & sh worker child; true")
		r.launch(s)
		for _, name := range names {
			r.awaitOutput(s.ID, name+" ready")
		}
		r.stopTask(s.ID, false)
		for _, name := range names {
			r.awaitOutput(s.ID, name+" signaled")
		}
		if s.ID != "posix" {
			r.restart()
		}
		r.stopTask(s.ID, false) // a restarted agent calls Stop again
		r.letGo(s.ID)
		exited, stdout := want[containerizer.Exited](r, s.ID), r.read(s.ID, "stdout")
		if exited.WaitStatus != int(syscall.SIGTERM) || strings.Count(stdout, " signaled") != 3 || strings.Count(stdout, " done") != 3 {
			t.Errorf("%+v, stdout %q", exited, stdout)
		}
	})
}

func TestKillEndsGrace(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, r *rig, spec func(string) containerizer.Spec) {
		s := spec("mkfifo held; exec 9<>held; setsid sh worker a & sh worker b; true")
		r.launch(s)
		r.awaitOutput(s.ID, "a ready")
		r.awaitOutput(s.ID, "b ready")
		r.stopTask(s.ID, false)
		r.awaitOutput(s.ID, "a signaled")
		if err := r.c.Kill(t.Context(), s.ID, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		want[containerizer.Exited](r, s.ID)
		if held, err := os.OpenFile(filepath.Join(r.sandbox(s.ID), "held"), os.O_WRONLY|syscall.O_NONBLOCK, 0); !errors.Is(err, syscall.ENXIO) {
			t.Errorf("a process still has the pipe open: %v, %v", err, held.Close())
		}
	})
}

// An executor that has already been told to exit gets no signal. The processes that it leaves behind do get the signal.
func TestGraceAfterToldCommand(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, r *rig, spec func(string) containerizer.Spec) {
		s := spec("sh worker left & trap 'exit 7' CONT; echo executor ready; while :; do sleep 0.02; done")
		r.launch(s)
		r.awaitOutput(s.ID, "left ready")
		r.awaitOutput(s.ID, "executor ready")
		r.letGo(s.ID)
		r.stopTask(s.ID, true)
		if err := r.c.Kill(t.Context(), s.ID, syscall.SIGCONT); err != nil { // this signal arrives after Stop, and doesn't affect the worker
			t.Fatal(err)
		}
		if exited, stdout := want[containerizer.Exited](r, s.ID), r.read(s.ID, "stdout"); exited.WaitStatus != 7<<8 || !strings.HasSuffix(stdout, "left done\n") {
			t.Errorf("%+v, stdout %q", exited, stdout)
		}
	})
}

// A signal sent with Kill starts no grace period, so the remaining processes are killed as soon as the command exits.
func TestNoGraceWithoutStop(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, r *rig, spec func(string) containerizer.Spec) {
		s := spec("sh worker left & wait")
		r.launch(s)
		r.awaitOutput(s.ID, "left ready")
		if err := r.c.Kill(t.Context(), s.ID, syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		want[containerizer.Exited](r, s.ID)
	})
}

// In an image, a command that handles the signal gets to stop its children in the order that it chooses. A shell can't
// do that while it's waiting for a foreground child, so that child gets the signal too.
func TestServerStopsItsChildren(t *testing.T) {
	t.Parallel()
	r := withNames(t)
	r.launch(r.group("group"))
	const server = `sh worker a & a=$!; sh worker b & b=$!; touch go
trap 'echo server signaled; sleep 0.1; kill $b; wait $b; kill $a; wait $a; exit' TERM; echo server ready; wait`
	const inOrder = "server signaled\nb signaled\nb done\na signaled\na done\n"
	for _, c := range []struct {
		spec  containerizer.Spec
		ready int
		end   string
	}{
		{r.shell("image", withWorker(server)), 3, inOrder},
		{r.nested("group", "nested-image", withWorker(server)), 3, inOrder},
		{r.shell("image-behind-shell", withWorker("cat >server <<'END'\n"+server+"\nEND\nsh server; true")), 3, inOrder},
		{r.shell("image-foreground", withWorker("touch go; trap 'echo trapped' TERM; sh worker a; true")), 1, "a signaled\na done\ntrapped\n"},
		{r.nested("group", "nested-image-behind-shell", withWorker("touch go; sh worker a; true")), 1, "a signaled\na done\n"},
	} {
		id := c.spec.ID
		r.launch(c.spec)
		until(t, id+" to be ready", func() bool { return strings.Count(r.read(id, "stdout"), "ready") == c.ready })
		r.stopTask(id, false)
		want[containerizer.Exited](r, id)
		if stdout := r.read(id, "stdout"); !strings.HasSuffix(stdout, "ready\n"+c.end) {
			t.Errorf("%s: %q", id, stdout)
		}
	}
}
