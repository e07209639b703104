//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
)

// input is a copy of the descriptor that mezzo-init holds, so the command doesn't notice when a client or the agent goes away.
type input struct {
	runtime *initRuntime
	c       *container
	file    io.WriteCloser // a socket or a *terminal
	stop    func() bool    // keeps the container's end from closing the file
	once    sync.Once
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
	in := &input{runtime: l.own, c: c}
	ctx, stop := context.WithTimeout(ctx, controlPatience)
	defer stop()
	if err := l.converseInTurn(ctx, c, in.open); err != nil {
		c.attached.useInput(false)
		if ctx.Err() != nil || errors.Is(err, syscall.EMFILE) || errors.Is(err, errOlder) {
			return nil, fmt.Errorf("open the container's input: %w", err)
		}
		return nil, containerizer.ErrNoInput // mezzo-init says so, has ended, or there is none
	}
	in.stop = context.AfterFunc(c.ctx, func() { _ = in.file.Close() })
	return in, nil
}

// open gets the descriptor. A container may control its mezzo-init, so the agent writes only to a socket or a terminal.
func (in *input) open(conn *conversation) error {
	if _, err := conn.ask(initproto.Request(initproto.OpenInput, nil)); err != nil {
		return err
	}
	var s unix.Stat_t
	if len(conn.received) != 1 || unix.Fstat(conn.received[0], &s) != nil {
		return containerizer.ErrNoInput
	}
	if s.Mode&unix.S_IFMT == unix.S_IFIFO { // the task could lock it
		return errOlder
	}
	const ptmx = 5<<8 | 2
	fd, isTerminal := conn.received[0], s.Mode&unix.S_IFMT == unix.S_IFCHR && s.Rdev == ptmx
	if !isTerminal && s.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return containerizer.ErrNoInput
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return err
	}
	if conn.received = nil; isTerminal {
		in.file = newTerminal(fd)
	} else {
		in.file = os.NewFile(uintptr(fd), "the command's input")
	}
	return nil
}

// Write writes to the command, and wakes those who wait for its output.
func (in *input) Write(b []byte) (int, error) {
	defer in.c.attached.noteInput()
	return in.file.Write(b)
}

// End ends the input; see containerizer.Input.
func (in *input) End() error {
	if _, ok := in.file.(*terminal); ok {
		_, err := in.Write([]byte("\x04"))
		return err
	}
	defer in.file.Close() //nolint:errcheck // it's a socket
	if err := in.runtime.request(in.c, initproto.Request(initproto.EndInput, nil)); err != nil {
		if s, _ := readStatus(in.c.file); !s.Exited && in.c.ctx.Err() == nil {
			return fmt.Errorf("end the container's input: %w", err)
		}
	}
	return nil
}

// Resize changes the terminal's size. The kernel tells the command.
func (in *input) Resize(size containerizer.Terminal) error {
	if t, ok := in.file.(*terminal); ok {
		return t.resize(size)
	}
	return nil
}

// Close lets another client have the input.
func (in *input) Close() error {
	in.once.Do(func() {
		in.stop()
		_ = in.file.Close() // it may be closed already
		in.c.attached.useInput(false)
	})
	return nil
}
