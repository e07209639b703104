//go:build linux

package first

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// EndOfFile is Ctrl-D, which ends a terminal's input.
const EndOfFile = "\x04"

// child is a command and its streams. The streams are pipes or a terminal, because a socket can't be opened as /dev/stdout.
type child struct {
	pid      int // 0 if it didn't start
	visiting bool
	ended    chan syscall.WaitStatus

	streams  [3]uintptr
	theirs   []Socket // the files behind streams
	terminal *os.File // the master side
	out      output
}

func newChild() *child {
	return &child{ended: make(chan syscall.WaitStatus, 1), streams: [3]uintptr{0, 1, 2}}
}

// refuse reports that a command can't be executed, and marks the command as ended.
func (c *child) refuse(p Program, err error, stderr io.Writer) {
	var number syscall.Errno
	if !errors.As(err, &number) { // the program isn't in PATH
		number = syscall.ENOENT
	}
	_, _ = fmt.Fprintf(stderr, "Failed to execute '%s': %v\n", p.Path, number)
	c.ended <- failedStatus << 8
}

// connectVisit creates the streams for a Visit's command. It returns the writer to use for error messages.
func (c *child) connectVisit(v Visit, files []Socket) (stderr io.Writer, err error) {
	switch {
	case v.Quiet:
		return io.Discard, c.connect(nil, nil, io.Discard, io.Discard)
	case v.Check:
		c.streams[1] = 2
		return os.Stderr, nil
	case len(files) < 2 || v.Input && len(files) < 3:
		return nil, errNoFiles
	case v.Size != nil:
		return files[0], c.connect(v.Size, append(files, nil)[2], files[0], nil)
	}
	return files[1], c.connect(nil, append(files, nil)[2], files[0], files[1])
}

// connect creates the command's streams. The input may be nil. If stderr is nil and there's no terminal, the command inherits our output.
func (c *child) connect(size *isolator.Terminal, input Socket, stdout, stderr io.Writer) error {
	if size != nil {
		return c.connectTerminal(size, input, stdout)
	}
	if input != nil {
		theirs, ours, err := os.Pipe()
		if err != nil {
			return err
		}
		c.give(theirs, 0)
		go func() {
			_, _ = io.Copy(onlyWriter{ours}, input) // the command may have closed its input
			Close(ours, input)
		}()
	}
	for i, to := range []io.Writer{stdout, stderr} {
		if stderr == nil {
			break
		}
		ours, theirs, err := os.Pipe()
		if err != nil {
			return err
		}
		c.give(theirs, i+1)
		c.out.copy(to, ours)
	}
	return nil
}

// onlyWriter keeps io.Copy from using splice, which some runtimes don't support for files from outside the container.
type onlyWriter struct{ io.Writer }

func (c *child) give(pipe *os.File, stream int) {
	_ = pipe.Chmod(0o666) // so that a process that switches users can still reopen the pipe
	c.streams[stream], c.theirs = pipe.Fd(), append(c.theirs, pipe)
}

// connectTerminal creates a terminal in the container's own /dev/pts. The terminal is owned by the user who opens it.
func (c *child) connectTerminal(size *isolator.Terminal, input Socket, stdout io.Writer) error {
	const flags = unix.O_RDWR | unix.O_NOCTTY
	master, err := os.OpenFile("/dev/pts/ptmx", flags, 0)
	if err != nil {
		return fmt.Errorf("make a terminal: %w", err)
	}
	var number uint32
	var slave *os.File
	err = control(master, func(fd int) (err error) {
		number, err = unix.IoctlGetUint32(fd, unix.TIOCGPTN)
		return errors.Join(err, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	})
	if err == nil {
		slave, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), flags, 0)
	}
	if err != nil {
		Close(master)
		return fmt.Errorf("make a terminal: %w", err)
	}
	c.terminal, c.streams, c.theirs = master, [3]uintptr{slave.Fd(), slave.Fd(), slave.Fd()}, []Socket{slave}
	c.resize(size)
	c.out.copy(stdout, master)
	if input != nil {
		go func() {
			_, _ = io.Copy(onlyWriter{master}, input) // the copy stops when the input or the command ends
			_, _ = master.WriteString(EndOfFile)
		}()
	}
	return nil
}

func (c *child) resize(size *isolator.Terminal) {
	if c.terminal == nil || size == nil {
		return
	}
	_ = control(c.terminal, func(fd int) error { // ignore errors, because the command may have ended
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: uint16(size.Rows), Col: uint16(size.Columns)}) //nolint:gosec // they have 16 bits
	})
}

func (c *child) finish() {
	Close(c.theirs...)
	c.out.finish()
}
