//go:build linux

package replace

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/stopping"
)

// notifier sends a signal to the topmost processes in a container that have a handler for the signal. Signaling the
// whole process group would kill a server's workers, and any shell that is only waiting for the server.
type notifier struct {
	proc   int // a file descriptor for the machine's /proc
	signal unix.Signal
	// mounts is the inode of the container's mount namespace. Processes in any other one, such as a nested container's, aren't signaled.
	mounts uint64
}

// Notify sends signals, such as SIGHUP, to the descendants of the container's first process. It stops at the first
// signal that no process handles, and returns that signal.
func (c Container) Notify(signals []string) (unhandled string, err error) {
	for _, name := range signals {
		n := notifier{proc: c.Proc, signal: unix.SignalNum(name), mounts: inodeIn(c.Proc, "thread-self/ns/mnt")}
		if n.signal == 0 {
			return "", errors.New("there is no signal " + name)
		}
		// Try the oldest child first, because it's the command. The other children are checks, or servers that have daemonized.
		if !slices.ContainsFunc(n.childrenOf(c.First), func(child string) bool { return n.send(child, c.First) }) {
			return name, nil
		}
	}
	return "", nil
}

// send signals a process if it handles the signal, and otherwise tries its descendants. It reports whether any process was signaled.
func (n notifier) send(pid, parent string) (sent bool) {
	process, err := unix.Openat(n.proc, pid, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer closeFD(process)
	status := readIn(process, "status")
	if fieldOf(status, "PPid") != parent || inodeIn(process, "ns/mnt") != n.mounts { // the pid may have been reused
		return false
	}
	caught, shell := fieldOf(status, "SigCgt"), stopping.IsShell(readIn(process, "cmdline"))
	// A process that blocks the signal will read it later, so blocking counts as handling. That doesn't apply to
	// shells, which block signals while they fork.
	handles := inSet(caught, n.signal) || inSet(fieldOf(status, "SigBlk"), n.signal) && !shell
	// A shell that catches SIGSEGV is probably bash with an EXIT trap, which catches fatal signals but still exits. Try its children first.
	if !handles || shell && inSet(caught, unix.SIGSEGV) {
		for _, child := range n.childrenOf(pid) {
			sent = n.send(child, pid) || sent
		}
	}
	return sent || handles && unix.PidfdSendSignal(process, n.signal, nil, 0) == nil
}

func inSet(set string, signal unix.Signal) bool {
	bits, err := strconv.ParseUint(set, 16, 64)
	return err == nil && bits>>(signal-1)&1 == 1
}

func fieldOf(status, name string) string {
	_, rest, _ := strings.Cut(status, "\n"+name+":\t")
	value, _, _ := strings.Cut(rest, "\n")
	return value
}

// childrenOf returns the children of all threads of a process, the oldest first.
func (n notifier) childrenOf(pid string) (children []string) {
	fd, err := unix.Openat(n.proc, pid+"/task", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	folder := os.NewFile(uintptr(fd), "threads")
	defer folder.Close()                  //nolint:errcheck // only read
	threads, _ := folder.Readdirnames(-1) // the process may have ended
	for _, t := range threads {
		children = append(children, strings.Fields(readIn(fd, t+"/children"))...)
	}
	return children
}

func inodeIn(folder int, path string) uint64 {
	var s unix.Stat_t
	_ = unix.Fstatat(folder, path, &s, 0) // on error, s.Ino stays 0
	return s.Ino
}
