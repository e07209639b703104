package launcher

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	goruntime "runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const agentNetwork = "/proc/self/ns/net"

// hasOwnNetwork reports whether a process is known to be in another network namespace than the agent.
func hasOwnNetwork(pid int) bool {
	ours, err1 := os.Stat(agentNetwork)
	theirs, err2 := os.Stat(fmt.Sprintf("/proc/%d/ns/net", pid))
	return err1 == nil && err2 == nil && !os.SameFile(ours, theirs)
}

// moveSocket replaces a new TCP socket by one in a container's network namespace. A socket stays where it was made, so
// no thread has to wait there.
func moveSocket(socket syscall.RawConn, r *record) error {
	namespace, err := os.Open(cmp.Or(r.JoinedNetwork, namespaceFolder(r)+"/ns/net"))
	if err != nil {
		return err
	}
	defer namespace.Close() //nolint:errcheck // only read
	// Another process may have the number by now.
	if start, err := startTime(r.Pid); err != nil || start != r.Start {
		return cmp.Or(err, os.ErrProcessDone)
	}
	var moved error
	err = socket.Control(func(fd uintptr) {
		moved = inNetwork(namespace, func() error { return remakeSocket(int(fd)) })
	})
	return errors.Join(err, moved)
}

func remakeSocket(fd int) error {
	family, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return err
	}
	made, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Dup3(made, fd, unix.O_CLOEXEC), unix.Close(made))
}

// inNetwork calls f on a thread that is in a network namespace meanwhile.
func inNetwork(namespace *os.File, f func() error) error {
	home, err := os.Open(agentNetwork)
	if err != nil {
		return err
	}
	defer home.Close() //nolint:errcheck // only read
	done := make(chan error)
	go func() {
		goruntime.LockOSThread()
		var err error
		if unix.Gettid() == os.Getpid() {
			err = inNetwork(namespace, f) // on another thread: this one stands for the whole agent in /proc
		} else if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			err = f()
			if stuck := unix.Setns(int(home.Fd()), unix.CLONE_NEWNET); stuck != nil {
				done <- stuck
				return // the thread is still locked, so it ends too
			}
		}
		goruntime.UnlockOSThread()
		done <- err
	}()
	return <-done
}
