package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// Starting a Go program is the slowest part of a launch. So after a launch, the agent uses its next idle moment to start a mezzo-init for
// the next one: a spare. See initproto.SpareArg.

// spareLife is how long a spare waits for a container. If the machine's mounts change in the meantime, the spare is useless, and it isn't
// replaced until this time is up.
const spareLife = time.Minute

// sparePause is how long the agent waits after a launch before it starts a spare. By then the launch has been reported, and a short command
// has ended.
const sparePause = 5 * time.Millisecond

// maxSpares limits the number of kinds of spares. The kind depends on the length of the container's ID, which tenants choose for nested
// containers, and nobody is charged for a spare.
const maxSpares = 16

// spareKind holds the properties that can't be changed once a process has started.
type spareKind struct {
	flags   uintptr
	nameLen int
}

// spares has at most one spare of each kind. The zero value is ready.
type spares struct {
	mu       sync.Mutex
	starting int                       // launches that are starting their first process and haven't released their command
	started  time.Time                 // when the last such launch finished
	all      map[spareKind]chan *spare // each channel offers its spare once it's ready
}

type spare struct {
	flags   uintptr
	process *osProcess
	socket  *os.File
	mounts  *os.File   // the agent's mount table, opened before the spare copied it
	used    chan error // gets the result of the hand-over
}

var errStaleSpare = errors.New("the mounts have changed")

// postpone keeps new spares from being started until done is called. They would slow down a launch.
func (s *spares) postpone() (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.starting++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.starting, s.started = s.starting-1, time.Now()
	}
}

// remainingPause returns the minimum time until a spare can be started.
func (s *spares) remainingPause() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.starting > 0 {
		return sparePause
	}
	return sparePause - time.Since(s.started)
}

// useSpare gives a container to a spare, and returns its process and our end of its start socket. It returns nil if there is no spare.
func (l *Launcher) useSpare(i *initProcess) (*osProcess, *os.File) {
	if i.cgroup != "" { // moving a process into a v2 cgroup takes longer than starting one there
		return nil, nil
	}
	kind := spareKind{i.flags, len(i.name)}
	select {
	case s := <-l.orderSpare(kind):
		err := s.handOver(i)
		if s.used <- err; err == nil {
			return s.process, s.socket
		}
	default:
	}
	return nil, nil
}

// orderSpare returns the channel that offers spares of a kind, or nil if there are too many kinds.
func (l *Launcher) orderSpare(kind spareKind) <-chan *spare {
	l.spares.mu.Lock()
	defer l.spares.mu.Unlock()
	if offers := l.spares.all[kind]; offers != nil || len(l.spares.all) == maxSpares {
		return offers
	}
	if l.spares.all == nil {
		l.spares.all = map[spareKind]chan *spare{}
	}
	offers := make(chan *spare)
	l.spares.all[kind] = offers
	l.spawn(func() {
		for l.offerSpare(kind, offers) {
		}
		l.spares.mu.Lock()
		defer l.spares.mu.Unlock()
		delete(l.spares.all, kind)
	})
	return offers
}

// offerSpare starts a spare once no launch is in progress, and reports whether a container used it.
func (l *Launcher) offerSpare(kind spareKind, offers chan<- *spare) bool {
	ctx, stop := context.WithTimeout(l.ctx, spareLife)
	defer stop()
	for wait := sparePause; wait > 0; wait = l.spares.remainingPause() {
		if backoff.Sleep(ctx, wait) != nil {
			return false
		}
	}
	s, err := l.startSpare(kind)
	if err != nil { // the next launch will have the same problem, and report it
		return false
	}
	defer s.mounts.Close() //nolint:errcheck // only polled
	if err = s.offer(ctx, offers); err == nil {
		return true
	}
	s.discard()
	if errors.Is(err, errStaleSpare) {
		<-ctx.Done()
	}
	return false
}

// offer waits for a container to take the spare, and returns nil if one does. It gives up soon after the mounts change, because the spare
// could keep a file system busy after the agent has unmounted it.
func (s *spare) offer(ctx context.Context, offers chan<- *spare) error {
	look := time.NewTicker(200 * time.Millisecond)
	defer look.Stop()
	for {
		select {
		case offers <- s:
			return <-s.used
		case <-look.C:
			if s.stale() {
				return errStaleSpare
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stale reports whether the spare's copy of the mounts is out of date. The kernel reports each change only once.
func (s *spare) stale() bool {
	if s.flags&unix.CLONE_NEWNS == 0 {
		return false
	}
	changes := []unix.PollFd{{Fd: int32(s.mounts.Fd()), Events: unix.POLLPRI}} //nolint:gosec // a descriptor
	n, err := unix.Poll(changes, 0)
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Poll(changes, 0)
	}
	return n != 0
}

func (l *Launcher) startSpare(kind spareKind) (*spare, error) {
	mounts, err := openUnpolled("/proc/self/mountinfo", os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	s := &spare{flags: kind.flags, mounts: mounts, used: make(chan error, 1)}
	s.process, s.socket, err = l.forkInit(&initProcess{
		name: fmt.Sprintf("%-*s", kind.nameLen, initproto.SpareArg), flags: kind.flags,
		files: [7]*os.File{l.null, l.null, l.null, nil, l.null, l.null, l.null},
	})
	if err != nil {
		return nil, errors.Join(err, mounts.Close())
	}
	return s, nil
}

// handOver sends a container's name and descriptors.
func (s *spare) handOver(i *initProcess) error {
	if s.stale() {
		return errStaleSpare
	}
	var fds []int
	for n, f := range i.files {
		if n != initproto.SocketFD {
			fds = append(fds, int(f.Fd()))
		}
	}
	raw, err := s.socket.SyscallConn()
	if err != nil {
		return err
	}
	var sent error
	err = raw.Control(func(fd uintptr) {
		sent = unix.Sendmsg(int(fd), []byte(i.name), unix.UnixRights(fds...), nil, unix.MSG_NOSIGNAL)
	})
	return errors.Join(err, sent)
}

func (s *spare) discard() {
	_ = s.socket.Close()
	_ = s.process.signal(syscall.SIGKILL)
	_ = s.process.wait(context.Background())
	s.process.close()
}
