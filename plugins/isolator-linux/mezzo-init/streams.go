//go:build unix

package main

import (
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/drain"
	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
)

// streams are a command's standard input and output. Usually the command writes to pipes that lead to the sandbox's files; see logs.
//
// The agent never gets a pipe that the command has. splice keeps a pipe locked while it waits, and no signal interrupts a thread that
// waits for that lock. But a command can't open a socket as /dev/stdout. So it gets pipes, the agent gets sockets, and mezzo-init copies.
type streams struct {
	files   []uintptr // the command's descriptors 0, 1 and 2
	theirs  []int     // those that are pipes made for the command
	input   int       // what agents write to, or -1
	piped   bool      // the input leads to a pipe
	feed    relay     // from the other end of input to that pipe
	outputs []relay   // from pipes to the agent's sockets
	pumps   []pump
	logs    []*logFile
	// closeInput closes the command's input pipe, if there is one, and waits until it's closed.
	closeInput func()
}

// relay is a pair of descriptors between which mezzo-init copies.
type relay struct{ from, to int }

// realSandbox is a descriptor for the sandbox. With an image, it refers to the container's mount, because .. from the machine's mount
// would lead out of the container.
var realSandbox = unix.AT_FDCWD

// openStreams opens what the plan asks for, in a container that is set up.
func openStreams(plan *initproto.Plan) (*streams, error) {
	s := &streams{files: []uintptr{0, 1, 2}, input: -1, closeInput: func() {}}
	if err := s.openLogs(plan); err != nil {
		return nil, errors.New("prepare the output: " + err.Error())
	}
	if plan.Terminal {
		master, slave, err := openTerminal(plan)
		if err != nil {
			return nil, errors.New("open a terminal: " + err.Error())
		}
		s.input, s.files = master, slices.Repeat([]uintptr{uintptr(slave)}, 3)
		go s.addPump(master).run(descriptor(1))
		return s, nil
	}
	if plan.Visit && hasType(1, unix.S_IFSOCK) {
		if err := errors.Join(s.pipeOutput(1), s.pipeOutput(2)); err != nil {
			return nil, err
		}
		enlarge(int(s.files[1]), 1)
	}
	if plan.Stdin {
		return s, s.pipeInput()
	}
	return s, nil
}

// openLogs diverts the output, if there's a command and it would write to files.
func (s *streams) openLogs(plan *initproto.Plan) (err error) {
	if plan.Idle || !hasType(1, unix.S_IFREG) {
		return nil
	}
	sandbox, err := unix.Openat(realSandbox, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	return s.divertOwn(plan, sandbox)
}

func hasType(fd int, kind uint32) bool {
	var s unix.Stat_t
	return unix.Fstat(fd, &s) == nil && uint32(s.Mode)&unix.S_IFMT == kind //nolint:unconvert // the type differs between systems
}

// pipeOutput gives the command a pipe that leads to one of mezzo-init's own descriptors.
func (s *streams) pipeOutput(fd int) error {
	r, w, err := newPipe()
	if err != nil {
		return err
	}
	s.files[fd], s.theirs, s.outputs = uintptr(w), append(s.theirs, w), append(s.outputs, relay{r, fd})
	return nil
}

// pipeInput gives the command a pipe that is fed from a socket. No process may be started meanwhile.
func (s *streams) pipeInput() error {
	r, w, err := newPipe()
	if err != nil {
		return err
	}
	s.files[0], s.theirs, s.piped = uintptr(r), append(s.theirs, r), true
	if hasType(0, unix.S_IFSOCK) { // a visitor's, which ends with its client
		s.feed = relay{0, w}
		return nil
	}
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return errors.New("make a socket for the input: " + err.Error())
	}
	syscall.CloseOnExec(ends[0])
	syscall.CloseOnExec(ends[1])
	s.feed, s.input = relay{ends[0], w}, ends[1]
	return nil
}

// started starts to copy. It closes what only the command needs, so that a client notices if the command closes its input.
func (s *streams) started() {
	closeAll(s.theirs...)
	for _, r := range s.outputs {
		go s.addPump(r.from).forward(r.to)
	}
	if s.piped {
		pipe := pollable(s.feed.to)
		s.closeInput = sync.OnceFunc(func() { _ = pipe.Close() })
		go func() {
			newPump(s.feed.from).runWhileRead(pipe)
			s.closeInput()
		}()
	}
}

func (s *streams) endInput() {
	if s.piped {
		closeAll(s.input)
		s.input = -1
	}
}

// finish returns when all that the command and the guests have written has been passed on. Later pumps feed earlier ones.
func (s *streams) finish() {
	for _, p := range slices.Backward(s.pumps) {
		p.from.Finish()
		<-p.done
	}
	logs.flush()
}

// newPipe returns a pipe that the command can open again, as /dev/stdout for example. No process may be started meanwhile.
func newPipe() (r, w int, err error) {
	var ends [2]int
	if err := syscall.Pipe(ends[:]); err != nil {
		return -1, -1, errors.New("make a pipe: " + err.Error())
	}
	syscall.CloseOnExec(ends[0])
	syscall.CloseOnExec(ends[1])
	_ = syscall.Fchmod(ends[0], 0o666) // only Linux needs it
	return ends[0], ends[1], nil
}

// pollable returns a file that owns the descriptor. Waiting for it needs no thread.
func pollable(fd int) *os.File {
	_ = syscall.SetNonblock(fd, true)
	return os.NewFile(uintptr(fd), "stream")
}

// descriptor is a blocking descriptor. With os.Stdout, mezzo-init would die of SIGPIPE when the agent is gone, and leave its command behind.
type descriptor int

// Write writes all of b, or returns an error.
func (d descriptor) Write(b []byte) (written int, err error) {
	for written < len(b) {
		n, err := syscall.Write(int(d), b[written:])
		if err != nil && err != syscall.EINTR {
			return written, err
		}
		written += max(n, 0)
	}
	return written, nil
}

// pump passes on input or output.
type pump struct {
	from *drain.Reader
	done chan struct{}
}

// newPump returns a pump that owns the descriptor.
func newPump(from int) pump { return pump{drain.New(pollable(from)), make(chan struct{})} }

// addPump returns a pump that finish waits for. The caller must run it.
func (s *streams) addPump(from int) pump {
	p := newPump(from)
	s.pumps = append(s.pumps, p)
	return p
}

// Read implements io.Reader.
func (p pump) Read(b []byte) (int, error) {
	chargeRead()
	return p.from.Read(b)
}

// run drops what can't be written, so that a full disk doesn't stop the command.
func (p pump) run(to io.Writer) {
	defer close(p.done)
	chargeContainer()
	for buffer := make([]byte, 64<<10); ; {
		n, err := p.Read(buffer)
		if err != nil {
			return
		}
		_, _ = to.Write(buffer[:n])
	}
}

// runWhileRead closes its end when the reader is gone, so that the writer notices.
func (p pump) runWhileRead(to io.Writer) {
	chargeContainer()
	_, _ = io.CopyBuffer(struct{ io.Writer }{to}, p, make([]byte, 64<<10)) // a file's ReadFrom wouldn't use the buffer
	p.close()
}

func (p pump) close() {
	_ = p.from.Close() // before closing done, because this can block on the pipe's lock
	close(p.done)
}
