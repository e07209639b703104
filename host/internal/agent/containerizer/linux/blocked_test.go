//go:build linux && !cgroups2

package linux_test

import (
	"os"
	"syscall"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// openPipe keeps the named pipe p open, so the command can't exit while that is locked.
const openPipe = "mkfifo p; exec 3<>p; touch open; exec sleep 1000"

// lockPipe leaves a process behind that locks a pipe. That process has its own session, and isn't a child of the caller.
func lockPipe(path string) string {
	return `/usr/bin/python3 -Sc '
import ctypes, os, platform, socket, time
pipe, (empty, other) = os.open("` + path + `", os.O_RDWR), socket.socketpair()
clone, parent, sigchld = {"x86_64": 56, "aarch64": 220}[platform.machine()], 0x8000, 17
child = ctypes.PyDLL(None).syscall(clone, parent | sigchld, 0, 0, 0, 0)
if child == 0:
	os.setsid(); os.closerange(0, 3)
	os.splice(empty.fileno(), pipe, 1)
while open(f"/proc/{child}/stat").read().split()[2] != "S": time.sleep(0.01)
os.mkdir("locked"); time.sleep(1000)'`
}

func (r *rig) awaitFile(id, name string) {
	r.t.Helper()
	until(r.t, name, func() bool {
		_, err := os.Stat(r.sandbox(id) + "/" + name)
		return err == nil
	})
}

// kill kills a container, and waits for the end of the given ones.
func (r *rig) kill(id string, ending ...string) {
	r.t.Helper()
	if err := r.c.Kill(r.t.Context(), id, syscall.SIGKILL); err != nil {
		r.t.Fatal(err)
	}
	for _, id := range ending {
		r.end(id)
	}
}

// A session's processes aren't descendants of the container's mezzo-init.
func TestKillTaskWhoseSessionLocksItsInput(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	task := r.shell("task", "touch open; exec sleep 1000")
	task.Stdin = true
	r.launch(task)
	r.awaitFile("task", "open")
	r.launch(debug("task", "session", lockPipe("/proc/'$(pgrep -x sleep)'/fd/0")))
	r.awaitFile("task", "locked")
	r.kill("task", "session", "task")
}

// The host kills what a guest leaves behind only after the guest's command has exited. The group's other tasks must survive.
func TestKillGuestThatCantExit(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*containerizer.Spec){
		"in the group's pid namespace": func(*containerizer.Spec) {},
		"in its own":                   func(s *containerizer.Spec) { s.Parent = "outer" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.launch(r.group("group"))
			sibling := r.launch(r.nested("group", "sibling", "exec sleep 1000"))
			outer := r.nested("group", "outer", "exec sleep 1000")
			outer.Stdin = true // so it's no guest, and nobody can share its pid namespace
			r.launch(outer)
			task := r.nested("group", "task", openPipe)
			change(&task)
			r.launch(task)
			r.awaitFile("task", "open")
			r.launch(debug("task", "session", lockPipe("p")))
			r.awaitFile("task", "locked")
			if r.kill("task", "session", "task"); !alive(sibling) {
				t.Error("another task of the group has ended")
			}
			r.kill("group", "sibling", "outer", "group")
		})
	}
}

// A nested container with its own mezzo-init is in none of its parent's process trees or pid namespaces.
func TestKillGuestThatNestedContainerBlocks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.launch(r.group("group"))
	r.launch(r.nested("group", "task", "mkdir shared; cd shared; "+openPipe))
	r.awaitFile("task", "shared/open")
	holder := r.nested("task", "holder", lockPipe("shared/p"))
	holder.Stdin, holder.LocalVolumes = true, []containerizer.LocalVolume{{InParent: true, SandboxPath: "shared", Path: "shared"}}
	r.launch(holder)
	r.awaitFile("holder", "locked")
	r.kill("task", "holder", "task")
	r.kill("group", "group")
}

// The first container can't end until the second one is killed.
func TestOrphanThatAnotherBlocks(t *testing.T) {
	t.Parallel()
	r, shared := newRig(t), t.TempDir()
	enter := "cd " + shared + "; "
	a := startAgent(t, r, "", r.shell("a", enter+openPipe), r.shell("b", enter+"until [ -e open ]; do sleep 0.01; done; "+lockPipe("p")))
	until(t, "the pipe is locked", func() bool {
		_, err := os.Stat(shared + "/locked")
		return err == nil
	})
	a.kill(t)
	for id := range a.pids {
		if err := os.Remove(a.orders.Config.Store + "/" + id); err != nil {
			t.Fatal(err)
		}
	}
	if r.takeOver(a); alive(a.pids["a"]) || alive(a.pids["b"]) {
		t.Error("a container without a checkpoint lives on")
	}
}
