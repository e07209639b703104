//go:build linux

package linux_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// keepSockets keeps all sockets of this process open until release is called. A test that uses it can't run in parallel.
func keepSockets(t *testing.T) (release func()) {
	t.Helper()
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	var copies []*os.File
	for _, e := range all {
		if target, _ := os.Readlink("/proc/self/fd/" + e.Name()); strings.HasPrefix(target, "socket:") {
			fd, _ := strconv.Atoi(e.Name())
			if fd, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0); err == nil {
				copies = append(copies, os.NewFile(uintptr(fd), target))
			}
		}
	}
	return func() {
		for _, f := range copies {
			f.Close()
		}
	}
}

// After its command has ended, mezzo-init doesn't exit until the agent closes the start socket.
func TestInitWaitsForItsTurnToExit(t *testing.T) {
	r := newRig(t)
	r.c.Launch(t.Context(), r.shell("a", "exec sleep 1000"))
	pid := want[containerizer.Started](r, "a").Pid
	release := keepSockets(t)
	defer release()
	if err := r.c.Kill(t.Context(), "a", syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	until(t, "mezzo-init reads from the start socket", func() bool {
		call, err := os.ReadFile(fmt.Sprintf("/proc/%d/syscall", pid))
		if err != nil {
			t.Fatalf("mezzo-init didn't wait: %v", err)
		}
		return strings.HasPrefix(string(call), fmt.Sprintf("%d %#x ", unix.SYS_READ, initproto.SocketFD))
	})
	release()
	if exited := want[containerizer.Exited](r, "a"); exited.WaitStatus != int(syscall.SIGTERM) {
		t.Errorf("got %+v, want an end by SIGTERM", exited)
	}
}

// If the agent dies while a destroyed container waits for its turn, the next agent kills the container.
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
