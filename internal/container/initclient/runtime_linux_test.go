package initclient

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// starved is a mezzo-init that gets so little CPU time that it neither finishes its setup nor ends when it's killed.
type starved struct {
	Process
	killed func()
}

func (starved) Ended() bool { return false }
func (p starved) Kill()     { p.killed() }

func newRuntime(t *testing.T) *Runtime {
	t.Helper()
	r, err := New(Config{Folder: t.TempDir(), InitPath: "/bin/true", Log: slog.New(slog.DiscardHandler)})
	if err = cmp.Or(err, os.Mkdir(filepath.Join(r.Folder, "test"), 0o700)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.cancel)
	return r
}

// newStarved returns n recovered containers, and a function that gets their states. Killing a container doesn't end its
// process. It only calls the killed callback.
func newStarved(t *testing.T, n int, killed func(*Container)) (all []*Container, states func() []isolator.State) {
	t.Helper()
	r := newRuntime(t)
	var request isolator.StateRequest
	for i := range n {
		c := r.newContainer("test", strconv.Itoa(i))
		c.First = starved{killed: func() { killed(c) }}
		if err := os.WriteFile(c.Status, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		r.add(c)
		all, request.Containers = append(all, c), append(request.Containers, isolator.Container{ID: c.ID})
	}
	return all, func() []isolator.State {
		states, err := r.State(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		return states
	}
}

// A tenant can keep any number of containers stuck in setup. When the agent restarts, all of them together must not
// delay its recovery longer than a single container would.
func TestRecoverDoesntWaitForSlowSetups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const many = 10
		kills, began := 0, time.Now()
		_, states := newStarved(t, many, func(*Container) { kills++ })
		if got := states(); slices.ContainsFunc(got, func(s isolator.State) bool { return s.Started }) {
			t.Errorf("recovered %+v", got)
		}
		if took := time.Since(began); took >= time.Second || kills != many {
			t.Errorf("killed %d of %d containers in %v", kills, many, took)
		}
	})
}

// If a container gets permission to start its command just before it's killed, the command may have run. So the
// container is reported as started.
func TestRecoverNoticesALateRelease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all, states := newStarved(t, 1, func(c *Container) { _ = AppendStatus(c.Status, initproto.Released) })
		if s := states()[0]; !s.Started || all[0].exit().Signal != int(syscall.SIGKILL) {
			t.Errorf("recovered %+v, which ends with %+v", s, all[0].exit())
		}
	})
}

// Running containers are left alone, even if slow containers ahead of them have used up the whole deadline.
func TestRecoverKeepsRunningContainersBehindSlowOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		killed := map[string]bool{}
		all, states := newStarved(t, 5, func(c *Container) { killed[c.ID] = true })
		all[3].Guest, all[4].Guest = true, true
		err := errors.Join(AppendStatus(all[1].Status, initproto.Released), os.Remove(all[2].Status), AppendStatus(all[3].Status, initproto.Released), os.Remove(all[4].Status))
		if err != nil {
			t.Fatal(err)
		}
		for i, s := range states()[1:] {
			if !s.Started || s.Exit != nil || killed[all[i+1].ID] {
				t.Errorf("container %d is %+v, killed: %v", i+1, s, killed)
			}
		}
	})
}

// bystander starts a process that belongs to no container. expectSIGTERM fails the test unless SIGTERM ended the process.
func bystander(t *testing.T) (p *os.Process, expectSIGTERM func()) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "300")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return cmd.Process, func() {
		t.Helper()
		_ = cmd.Wait()
		if got, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || got.Signal() != syscall.SIGTERM {
			t.Errorf("the process has ended with %v", cmd.ProcessState)
		}
	}
}

// The mezzo-init of an older release has no control socket, so the runtime sends signals directly to its process.
func TestSignalWithoutControlSocket(t *testing.T) {
	t.Parallel()
	r := newRuntime(t)
	old, expectSIGTERM := bystander(t)
	start, _ := proc.StartTime(old.Pid)
	c := isolator.Container{ID: "old", Instance: "test", Handle: isolator.Handle{Data: fmt.Appendf(nil, `{"boot":%q,"pid":%d,"start":%d}`, r.boot, old.Pid, start)}}
	_, err := r.Recover(t.Context(), isolator.RecoverRequest{Instance: "test", Containers: []isolator.Container{c}})
	if err = cmp.Or(err, r.Signal(t.Context(), isolator.SignalRequest{Container: c, Signal: int(syscall.SIGTERM)})); err != nil {
		t.Fatal(err)
	}
	expectSIGTERM()
}

// The pid in a status file may belong to another process by now. That can happen if mezzo-init was killed while no runtime
// was running. It can also happen if mezzo-init outlives its command, for example because a client isn't reading the output.
func TestReusedProcessIDsAreSpared(t *testing.T) {
	t.Parallel()
	for _, outlives := range []bool{false, true} {
		c := newRuntime(t).newContainer("test", "c")
		other, expectSIGTERM := bystander(t)
		status := initproto.AppendRecord(initproto.AppendRecord(nil, initproto.Released, 0), initproto.Spawned, uint32(other.Pid))
		if outlives {
			status, c.First = initproto.AppendRecord(status, initproto.Reaped, 0), &initProcess{Process: &proc.Process{}, c: c}
		}
		if err := os.WriteFile(c.Status, status, 0o600); err != nil {
			t.Fatal(err)
		}
		c.Kill()
		c.exit()
		_ = other.Signal(syscall.SIGTERM)
		expectSIGTERM()
	}
}

// With both cgroup v1 and v2, chargeMemory moves a mezzo-init only into its memory cgroup. mezzo-init joins the other
// cgroups by itself.
func TestChargeMemory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ file, sibling, want string }{
		{"tasks", "memory.limit_in_bytes", "7"}, {"tasks", "pids.max", ""}, {"cgroup.procs", "memory.max", "7"},
	} {
		folder := t.TempDir()
		for _, name := range []string{c.file, c.sibling} {
			if err := os.WriteFile(filepath.Join(folder, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		chargeMemory(7, []string{filepath.Join(folder, c.file)})
		if got, _ := os.ReadFile(filepath.Join(folder, c.file)); string(got) != c.want {
			t.Errorf("%s next to %s has %q, want %q", c.file, c.sibling, got, c.want)
		}
	}
}
