//go:build unix

package initclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// input is a duplicate of the file descriptor for the command's input: a socket, or the master side of a terminal.
// mezzo-init holds the original, so the command doesn't notice when a client or the runtime goes away.
//
// It isn't an os.File, because Go would poll that together with all of the runtime's connections. Polling a terminal can
// block on a lock that the task takes with tcflush, so one starved thread of the task could stall all of those connections.
type input struct {
	terminal bool

	mu sync.RWMutex
	fd int // -1 after Close
}

// errNoInput means that a command has no input, or that its input is closed.
var errNoInput = sdk.Errorf(sdk.NotFound, "the container takes no input")

func (c *Container) openInput(ctx context.Context) (*input, error) {
	c.mu.Lock()
	in := c.input
	if c.mu.Unlock(); in != nil {
		return in, nil
	}
	ctx, stop := context.WithTimeout(ctx, controlPatience)
	defer stop()
	in = &input{}
	if err := c.Converse(ctx, in.open); ctx.Err() != nil || errors.Is(err, syscall.EMFILE) || errors.Is(err, errOlder) {
		return nil, sdk.Errorf(sdk.FailedPrecondition, "%w", cmp.Or(err, ctx.Err()))
	} else if err != nil { // mezzo-init has no input, has ended, or doesn't exist
		return nil, errNoInput
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.input == nil && !c.closed {
		c.input = in
		return in, nil
	}
	_ = in.Close()
	return cmp.Or(c.input, in), nil
}

var errOlder = errors.New("an older release of mezzo started the container: restart its task")

// open gets the file descriptor from mezzo-init. It accepts only a socket or a terminal, because the task may have
// compromised its mezzo-init.
func (in *input) open(conn *Conversation) error {
	if _, err := conn.Ask(initproto.Request(initproto.OpenInput, nil)); err != nil {
		return err
	}
	var s unix.Stat_t
	if len(conn.received) != 1 || unix.Fstat(conn.received[0], &s) != nil {
		return errNoInput
	}
	if s.Mode&unix.S_IFMT == unix.S_IFIFO { // older releases use a pipe; reject it, because the task could lock it
		return errOlder
	}
	const ptmx = 5<<8 | 2
	if in.terminal = s.Mode&unix.S_IFMT == unix.S_IFCHR && s.Rdev == ptmx; !in.terminal && s.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return errNoInput
	}
	if err := unix.SetNonblock(conn.received[0], true); err != nil {
		return err
	}
	in.fd, conn.received = conn.received[0], nil
	return nil
}

// write writes all of b, or returns an error. It blocks while the command isn't reading.
func (in *input) write(ctx context.Context, b []byte) error {
	pause := backoff.Backoff{First: 200 * time.Microsecond, Last: 250 * time.Millisecond}
	for len(b) > 0 {
		err := in.use(func(fd int) error {
			n, err := unix.Write(fd, b)
			b = b[max(n, 0):]
			return err
		})
		switch {
		case err == nil:
			pause.Reset()
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return errNoInput
		case pause.Wait(ctx) != nil:
			return ctx.Err()
		}
	}
	return nil
}

func (in *input) use(f func(fd int) error) error {
	in.mu.RLock()
	defer in.mu.RUnlock()
	if in.fd < 0 {
		return errNoInput
	}
	return f(in.fd)
}

// Close closes the file descriptor.
func (in *input) Close() error {
	in.mu.Lock()
	defer in.mu.Unlock()
	fd := in.fd
	if in.fd = -1; fd < 0 {
		return nil
	}
	return unix.Close(fd)
}

// Input writes to a command's input; see isolator.Attacher.
func (r *Runtime) Input(ctx context.Context, request isolator.InputRequest) error {
	c, err := r.Find(request.Container.ID)
	if err != nil {
		return err
	}
	in, err := c.openInput(ctx)
	if err == nil {
		err = cmp.Or(in.use(func(int) error { return nil }), in.write(ctx, request.Data))
	}
	switch {
	case err != nil || !request.End:
		return err
	case in.terminal:
		return in.write(ctx, []byte("\x04"))
	}
	defer in.Close() //nolint:errcheck // closing a socket loses no written data
	if err := c.Ask(ctx, initproto.Request(initproto.EndInput, nil)); err != nil {
		if s, _ := ReadStatus(c.Status); !s.Exited && c.Alive() {
			return Final(fmt.Errorf("end the container's input: %w", err))
		}
	}
	return nil
}

// Resize changes the size of a terminal; see isolator.Attacher. The kernel notifies the command.
func (r *Runtime) Resize(ctx context.Context, request isolator.ResizeRequest) error {
	c, err := r.Find(cmp.Or(request.Exec, request.Container.ID))
	var in *input
	if err == nil {
		in, err = c.openInput(ctx)
	}
	if err == nil && in.terminal {
		size := unix.Winsize{Row: uint16(request.Terminal.Rows), Col: uint16(request.Terminal.Columns)} //nolint:gosec // the agent caps the size
		err = in.use(func(fd int) error { return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &size) })
	}
	if sdk.CodeOf(err) == sdk.NotFound {
		return nil
	}
	return Final(err)
}

// typeFrom copies input from a reader to the command's terminal, until either side closes.
func (c *Container) typeFrom(ctx context.Context, from io.Reader) {
	in, err := c.openInput(ctx)
	for buffer := make([]byte, 4<<10); err == nil; {
		var n int
		if n, err = from.Read(buffer); err == nil {
			err = in.write(ctx, buffer[:n])
		}
	}
}
