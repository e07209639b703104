package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/moby/term"
	"github.com/spf13/pflag"

	"github.com/mezzo-cluster/mezzo/host/client"
)

// errDetached means that the user has typed the detach keys.
var errDetached = errors.New("detached")

// console connects this process's standard streams to a remote command.
type console struct {
	// interactive sends input, and tty means that the command has a terminal.
	interactive, tty bool
	// keepOpen leaves the command's input open at the end of ours.
	keepOpen   bool
	detachKeys string

	in       io.Reader
	out, err io.Writer
	reading  sync.Once
	typed    chan []byte // closed at the end of the input
	failure  error       // why the input has ended
}

func (c *console) addFlags(f *pflag.FlagSet) {
	f.BoolVarP(&c.interactive, "interactive", "i", false, "send standard input to the command")
	f.BoolVarP(&c.tty, "tty", "t", false, "run the command in a terminal")
	c.addDetachFlag(f)
}

func (c *console) addDetachFlag(f *pflag.FlagSet) {
	f.StringVar(&c.detachKeys, "detach-keys", "ctrl-p,ctrl-q", "`KEYS` that detach and leave the task running; empty for none")
}

// open checks the flags. Call it before the command starts.
func (c *console) open() error {
	c.in, c.out, c.err = term.StdStreams()
	c.typed = make(chan []byte)
	if c.detachKeys == "" {
		return nil
	}
	keys, err := term.ToBytes(c.detachKeys)
	if err != nil {
		return UsageError{fmt.Errorf("--detach-keys must be keys like a or ctrl-a, separated by commas, not %q", c.detachKeys)}
	}
	if c.raw() {
		c.in = term.NewEscapeProxy(c.in, keys)
	}
	return nil
}

// raw reports whether the remote terminal handles the keys, including Ctrl-C.
func (c *console) raw() bool { return c.interactive && c.tty && term.IsTerminal(os.Stdin.Fd()) }

// terminalSize returns the size of this process's terminal, or a common one.
func terminalSize() client.Size {
	for _, f := range []*os.File{os.Stdout, os.Stdin} {
		if s, err := term.GetWinsize(f.Fd()); err == nil && s.Height > 0 && s.Width > 0 {
			return client.Size{Rows: s.Height, Columns: s.Width}
		}
	}
	return client.Size{Rows: 24, Columns: 80}
}

// terminalType returns the value of TERM for a remote terminal.
func terminalType() string { return cmp.Or(os.Getenv("TERM"), "xterm") }

// connect calls start, and copies input and output until the command's output ends. It returns errDetached after the detach keys.
func (c *console) connect(ctx context.Context, start func(context.Context) (*client.Process, error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	p, err := start(ctx)
	if err != nil {
		return err
	}
	defer p.Close()
	if c.raw() {
		before, err := term.MakeRaw(os.Stdin.Fd())
		if err != nil {
			return fmt.Errorf("set up the terminal: %w", err)
		}
		defer func() { _ = term.RestoreTerminal(os.Stdin.Fd(), before) }()
	}
	if c.interactive || c.tty && !c.keepOpen {
		go func() {
			if err := c.sendInput(ctx, p.Input(ctx)); err != nil {
				cancel(err)
			}
		}()
	}
	if err := p.Output(c.out, c.err); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// sendInput sends the input and the sizes of the terminal. Writes fail only if the connection has ended, and in.Wait says why.
func (c *console) sendInput(ctx context.Context, in *client.Input) error {
	ended := make(chan error, 1)
	go func() { ended <- in.Wait() }()
	if c.tty {
		go watchSize(ctx, func() { _ = in.Resize(terminalSize()) })
		_ = in.Resize(terminalSize())
	}
	c.reading.Do(func() { go c.read() })
	for typed := c.typed; ; {
		select {
		case err := <-ended:
			return err
		case data, more := <-typed:
			switch {
			case more:
				_, _ = in.Write(data)
			case errors.As(c.failure, &term.EscapeError{}):
				in.Detach()
				return errDetached
			case !errors.Is(c.failure, io.EOF):
				return fmt.Errorf("read input: %w", c.failure)
			default:
				if typed = nil; !c.keepOpen && c.interactive {
					_ = in.EOF()
				}
			}
		}
	}
}

// read reads the input. That can't be interrupted, so one goroutine does it for all connections.
func (c *console) read() {
	defer close(c.typed)
	if !c.interactive {
		c.failure = io.EOF
	}
	for piece := make([]byte, 32<<10); c.failure == nil; {
		var n int
		if n, c.failure = c.in.Read(piece); n > 0 {
			c.typed <- bytes.Clone(piece[:n])
		}
	}
}
