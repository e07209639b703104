package main

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// sweepNamespace kills the processes in a pid namespace, and exits; see initproto.SweepArg. The kernel does that in one step, so they can't
// escape by forking.
func sweepNamespace() {
	if isOwnNamespace(0) || unix.Setns(0, unix.CLONE_NEWPID) != nil {
		os.Exit(failedStatus)
	}
	s := newScript()
	s.try(unix.SYS_KILL, ^uintptr(0), uintptr(unix.SIGKILL)) // -1 means all
	pid, err := s.fork(0, 0)
	// The namespace can't end until the child is reaped. Root in the container may have stopped it.
	for status := unix.WaitStatus(0); err == nil || errors.Is(err, unix.EINTR) && pid > 0; {
		if _, err = unix.Wait4(pid, &status, unix.WUNTRACED, nil); err == nil && status.Stopped() {
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
	os.Exit(0)
}

// isOwnNamespace reports whether a descriptor may be this process's pid namespace.
func isOwnNamespace(fd int) bool {
	var ours, theirs unix.Stat_t
	return unix.Stat("/proc/self/ns/pid", &ours) != nil || unix.Fstat(fd, &theirs) != nil || ours.Ino == theirs.Ino
}

// sweep kills the processes of a guest that has no pid namespace of its own.
func (all *guests) sweep(id string) {
	all.mu.Lock()
	mounts := -1
	for _, g := range all.all {
		if g.id == id {
			mounts, _ = unix.FcntlInt(uintptr(g.mounts), unix.F_DUPFD_CLOEXEC, 0) //nolint:gosec // -1 fails
		}
	}
	all.mu.Unlock() // a task can delay the search
	killMembers(mounts)
	closeAll(mounts)
}
