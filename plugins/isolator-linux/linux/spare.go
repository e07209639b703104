//go:build linux

package linux

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// Starting a Go program is the slowest step of a launch. So after a launch, the runtime starts the mezzo-init of the next one: a spare.
// It already has its namespaces, but knows nothing about a container. It ends when the runtime does.

const (
	// sparePause is the time from a launch to the start of a spare. By then the launch has been reported.
	sparePause = 3 * time.Millisecond
	// spareLife is how long a spare waits for a container.
	spareLife = time.Minute
	// spareCheck is how often the runtime looks for changed mounts. A spare would keep an unmounted file system busy.
	spareCheck = 200 * time.Millisecond
	// longestSparePause is for spares that keep being wasted. With some networks and volumes, every launch changes the mounts.
	longestSparePause = 5 * time.Second
)

// spares keeps at most one spare.
type spares struct {
	runtime *initclient.Runtime

	mu    sync.Mutex
	flags uintptr       // the namespaces of the last launch; 0 if that couldn't have used a spare
	delay time.Duration // is added to sparePause, and doubles with each wasted spare
	ready *spare
	timer *time.Timer // set while a spare is ordered or ready
}

type spare struct {
	flags   uintptr
	process *proc.Process
	socket  *os.File
	mounts  *os.File // our mount table, opened before the spare copied it
	expires time.Time
}

// StartInit gives a container the spare if it can, and a new process otherwise; see initclient.System.
func (s *system) StartInit(i initclient.Init) (*proc.Process, *os.File, error) {
	if taken := s.spares.take(i); taken != nil {
		return taken.process, taken.socket, nil
	}
	return s.runtime.Fork(i)
}

// take hands a container over to the spare, or returns nil.
func (s *spares) take(i initclient.Init) *spare {
	if i.Flags == 0 || len(i.Name) > initproto.SpareArgLen { // sessions have no flags
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if i.Cgroup != "" { // moving a process into a cgroup of version 2 takes longer than starting one there
		s.flags = 0
		return nil
	}
	taken := s.ready
	if s.flags = i.Flags; taken == nil || taken.flags != i.Flags {
		return nil
	}
	if taken.stale() || taken.handOver(i) != nil {
		s.discard()
		return nil
	}
	s.forget()
	s.delay = 0
	return taken
}

// order starts a spare soon, unless there is one.
func (s *spares) order() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if flags := s.flags; s.timer == nil && flags != 0 {
		s.timer = time.AfterFunc(sparePause+s.delay, func() { s.start(flags) })
	}
}

func (s *spares) start(flags uintptr) {
	started, _ := startSpare(s.runtime, flags) // launches can do without, and report their own problems
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ready, s.timer = started, nil; started != nil {
		s.timer = time.AfterFunc(spareCheck, func() { s.check(started) })
	}
}

// check discards a spare that has become useless.
func (s *spares) check(waiting *spare) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.ready != waiting:
	case waiting.stale():
		s.discard()
	case time.Now().After(waiting.expires):
		s.discard()
		s.delay = 0 // launches are rare
	default:
		s.timer.Reset(spareCheck)
	}
}

// discard ends the spare. The caller holds mu.
func (s *spares) discard() {
	s.ready.end()
	s.forget()
	s.delay = min(2*s.delay+sparePause, longestSparePause)
}

// forget makes room for the next spare. The caller holds mu.
func (s *spares) forget() {
	s.timer.Stop()
	_ = s.ready.mounts.Close() // only polled
	s.ready, s.timer = nil, nil
}

func startSpare(r *initclient.Runtime, flags uintptr) (*spare, error) {
	null, err := r.OpenNull()
	if err != nil {
		return nil, err
	}
	defer null.Close() //nolint:errcheck // nothing is written
	i := initclient.Init{Name: fmt.Sprintf("%-*s", initproto.SpareArgLen, initproto.SpareArg), Flags: flags}
	for n := range i.Files {
		i.Files[n] = null.Fd()
	}
	s := &spare{flags: flags, expires: time.Now().Add(spareLife)}
	if s.mounts, err = proc.OpenUnpolled("/proc/self/mountinfo", os.O_RDONLY, 0); err != nil {
		return nil, err
	}
	if s.process, s.socket, err = r.Fork(i); err != nil {
		return nil, errors.Join(err, s.mounts.Close())
	}
	// The mezzo-init of an older release doesn't answer, because it's waiting for a plan.
	_ = s.socket.SetReadDeadline(time.Now().Add(initclient.Patience)) // it's open and pollable
	if err := cmp.Or(initclient.AwaitReady(s.socket), s.socket.SetReadDeadline(time.Time{})); err != nil {
		s.end()
		return nil, errors.Join(err, s.mounts.Close())
	}
	return s, nil
}

// end kills the process.
func (s *spare) end() {
	_ = s.process.Signal(syscall.SIGKILL) // an error means that it has ended
	_ = s.socket.Close()
	go func() {
		defer s.process.Close()
		_ = s.process.Wait(context.Background())
	}()
}

// stale reports whether the spare's copy of the mounts is out of date. The kernel reports each change only once.
func (s *spare) stale() bool {
	changes := []unix.PollFd{{Fd: int32(s.mounts.Fd()), Events: unix.POLLPRI}} //nolint:gosec // a descriptor
	n, err := unix.Poll(changes, 0)
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Poll(changes, 0)
	}
	return n != 0
}

// handOver sends a container's name and descriptors.
func (s *spare) handOver(i initclient.Init) error {
	var name [initproto.SpareArgLen]byte
	copy(name[:], i.Name)
	var fds []int
	for _, fd := range i.Files {
		fds = append(fds, int(fd)) //nolint:gosec // a descriptor
	}
	raw, err := s.socket.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	err = raw.Control(func(fd uintptr) {
		sent = unix.Sendmsg(int(fd), name[:], unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL)
	})
	return errors.Join(err, sent)
}
