package launcher

import (
	"context"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// input is a client's attachment to a command's stdin. The command doesn't notice when the client or the agent goes away.
type input struct {
	attached *attachments
	write    func(data []byte) (int, error)
	end      func() error
	resize   func(containerizer.Terminal) error
	detach   func() // interrupts write
	once     sync.Once
}

// Input returns a command's input; see containerizer.Attacher.
func (l *Launcher) Input(ctx context.Context, id string) (containerizer.Input, error) {
	c, err := l.attachable(ctx, id)
	if err != nil {
		return nil, err
	}
	if c.attached.useInput(true) {
		return nil, containerizer.ErrAttached
	}
	in := &input{attached: c.attached}
	if err := l.openInput(ctx, c, in); err != nil {
		c.attached.useInput(false)
		return nil, err
	}
	return in, nil
}

// maxInput is the maximum number of bytes that are sent to the runtime in one Input call.
const maxInput = 256 << 10

func (l *Launcher) openInput(opening context.Context, c *container, in *input) error {
	i, target, exec := c.runBy(), c, ""
	attacher, ok := i.Launcher.(isolator.Attacher)
	if !ok || c.reached(ended) || !onWindows && !i.can(isolator.CanInput) && !i.can(isolator.CanEnter) {
		return containerizer.ErrNoInput
	}
	if c.record.Debug {
		target, exec = c.parent, c.id
	}
	known := target.forIsolator(l.config.Instance, i)
	ctx, cancel := context.WithCancel(c.ctx)
	in.detach = cancel
	in.resize = func(size containerizer.Terminal) error {
		return attacher.Resize(ctx, isolator.ResizeRequest{Container: known, Exec: exec, Terminal: *terminalOf(&size)})
	}
	in.write = func(data []byte) (n int, err error) {
		for part := range slices.Chunk(data, maxInput) {
			if err := attacher.Input(ctx, isolator.InputRequest{Container: known, Data: part}); ctx.Err() != nil {
				return n, os.ErrClosed
			} else if err != nil {
				return n, err
			}
			n += len(part)
		}
		return n, nil
	}
	in.end = func() error { return attacher.Input(ctx, isolator.InputRequest{Container: known, End: true}) }
	var err error
	if c.record.Debug {
		err = in.useStream(ctx, c.spec.Terminal != nil)
	} else if err = attacher.Input(opening, isolator.InputRequest{Container: known}); sdk.CodeOf(err) == sdk.NotFound {
		err = containerizer.ErrNoInput
	} else if err != nil {
		err = fmt.Errorf("open the container's input: %w", err)
	}
	if err != nil {
		cancel()
	}
	return err
}

// useStream connects the input to a duplicate of the session's stdin. The duplicate is closed when ctx ends.
func (in *input) useStream(ctx context.Context, terminal bool) error {
	a := in.attached
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.stdin == nil {
		return containerizer.ErrNoInput
	}
	own, err := duplicate(a.stdin)
	if err != nil {
		return fmt.Errorf("open the container's input: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = own.Close() })
	in.write, in.end = own.Write, func() error {
		if terminal && !onWindows {
			_, err := own.WriteString("\x04")
			return err
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		_, _ = own.Close(), a.stdin.Close() // ignore errors: the files may be closed already
		a.stdin = nil
		return nil
	}
	return nil
}

// Write writes to the command, and wakes the readers that wait for its output.
func (in *input) Write(b []byte) (int, error) {
	defer in.attached.noteInput()
	return in.write(b)
}

// End ends the input; see containerizer.Input.
func (in *input) End() error {
	defer in.attached.noteInput()
	return in.end()
}

// Resize changes the terminal's size.
func (in *input) Resize(size containerizer.Terminal) error { return in.resize(size) }

// Close detaches the client from the command's stdin, so that another client can attach.
func (in *input) Close() error {
	in.once.Do(func() {
		in.detach()
		in.attached.useInput(false)
	})
	return nil
}
