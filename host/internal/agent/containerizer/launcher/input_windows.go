package launcher

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/windows"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/winjob"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// input is a copy of the pipe that mezzo-init holds, so the command doesn't notice when a client or the agent goes away.
type input struct {
	*os.File
	launcher *Launcher
	c        *container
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
	if c.recorded().Launcher != "" {
		return l.openPluginInput(ctx, c)
	}
	pipe, err := c.copyInput()
	if err != nil {
		c.attached.useInput(false)
		return nil, containerizer.ErrNoInput
	}
	return &input{File: os.NewFile(uintptr(pipe), "the command's input"), launcher: l, c: c}, nil
}

// copyInput returns another handle for the command's input.
func (c *container) copyInput() (windows.Handle, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch p := c.process.(type) {
	case *execProcess:
		if p.input != nil {
			return (&winjob.Process{Handle: windows.CurrentProcess()}).Borrow(handleOf(p.input))
		}
	case *jobProcess:
		return p.init.Borrow(windows.Handle(c.record.Job.Input)) // fails for 0
	}
	return 0, containerizer.ErrNoInput
}

// End closes the original pipe, too. The record forgets it first, because mezzo-init may use the number for something else then.
func (in *input) End() error {
	defer in.File.Close()
	c := in.c
	c.mu.Lock()
	defer c.mu.Unlock() // so the container can't end and lose its checkpoint meanwhile
	switch p := c.process.(type) {
	case *execProcess:
		closeFiles(p.input)
		p.input = nil
	case *jobProcess:
		theirs := windows.Handle(c.record.Job.Input)
		c.record.Job.Input = 0
		b, err := json.Marshal(&c.record)
		if err == nil {
			err = in.launcher.config.Store.Put(c.id, b)
		}
		var ours windows.Handle // Wine closes a handle in another process only by moving it
		if windows.DuplicateHandle(p.init.Handle, theirs, windows.CurrentProcess(), &ours, 0, false, windows.DUPLICATE_CLOSE_SOURCE) == nil {
			_ = windows.CloseHandle(ours)
		}
		return err
	}
	return nil
}

// Resize changes the terminal of a command that an isolator runs. Others have none.
func (in *input) Resize(size containerizer.Terminal) error {
	if c := in.c; c.record.Debug && c.parent.recorded().Launcher != "" {
		return in.launcher.resize(c.ctx, c.parent, c.id, size)
	}
	return nil
}

// Close lets another client have the input.
func (in *input) Close() error {
	in.once.Do(func() {
		closeFiles(in.File)
		in.c.attached.useInput(false)
	})
	return nil
}

// pluginInput is the input of a container that an isolator has started.
type pluginInput struct {
	send   func(data []byte, end bool) error
	resize func(containerizer.Terminal) error
	detach func()
}

// openPluginInput opens the input, which the caller has marked as in use. On error, it removes that mark.
func (l *Launcher) openPluginInput(opening context.Context, c *container) (containerizer.Input, error) {
	i, attacher, err := launcherOf[isolator.Attacher](l, c)
	if err != nil {
		c.attached.useInput(false)
		return nil, err
	}
	known := c.forIsolator(l.config.Instance, i)
	if err := attacher.Input(opening, isolator.InputRequest{Container: known}); err != nil {
		if c.attached.useInput(false); sdk.CodeOf(err) == sdk.NotFound {
			return nil, containerizer.ErrNoInput
		}
		return nil, fmt.Errorf("open the container's input: %w", err)
	}
	ctx, cancel := context.WithCancel(c.ctx)
	return &pluginInput{
		send: func(data []byte, end bool) error {
			defer c.attached.noteInput()
			return attacher.Input(ctx, isolator.InputRequest{Container: known, Data: data, End: end})
		},
		resize: func(size containerizer.Terminal) error { return l.resize(ctx, c, "", size) },
		detach: sync.OnceFunc(func() {
			cancel()
			c.attached.useInput(false)
		}),
	}, nil
}

// Write writes to the command.
func (in *pluginInput) Write(b []byte) (int, error) {
	if err := in.send(b, false); err != nil {
		return 0, err
	}
	return len(b), nil
}

// End ends the input; see containerizer.Input.
func (in *pluginInput) End() error { return in.send(nil, true) }

// Resize changes the terminal's size.
func (in *pluginInput) Resize(size containerizer.Terminal) error { return in.resize(size) }

// Close lets another client have the input.
func (in *pluginInput) Close() error {
	in.detach()
	return nil
}

// resize changes the terminal of a container that an isolator has started, or of another command in it.
func (l *Launcher) resize(ctx context.Context, c *container, exec string, size containerizer.Terminal) error {
	i, attacher, err := launcherOf[isolator.Attacher](l, c)
	if err != nil {
		return err
	}
	return attacher.Resize(ctx, isolator.ResizeRequest{
		Container: c.forIsolator(l.config.Instance, i), Exec: exec, Terminal: isolator.Terminal{Rows: uint32(size.Rows), Columns: uint32(size.Columns)},
	})
}
