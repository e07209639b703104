//go:build linux

package first

import (
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// output leads the command's output through pipes. If it had the sandbox's files themselves, opening /dev/stdout would erase one.
type output struct {
	readers []*os.File
	copying sync.WaitGroup
}

// open replaces stdout and stderr by pipes, and starts to copy.
func (o *output) open() error {
	for _, stream := range []int{syscall.Stdout, syscall.Stderr} {
		from, to, err := divert(stream)
		if err != nil {
			return err
		}
		o.readers = append(o.readers, from)
		o.copying.Go(func() {
			for buffer := make([]byte, 32<<10); ; {
				n, err := from.Read(buffer)
				if err != nil {
					return
				}
				_, _ = to.Write(buffer[:n]) // a full disk doesn't stop the command
			}
		})
	}
	return nil
}

// divert replaces a descriptor by a pipe. It returns the pipe's other end, and the file that the descriptor had.
func divert(stream int) (from, to *os.File, _ error) {
	const high = 100 // the command's limit on open files applies to this process, too, so the low numbers must stay free
	var ends [2]int
	if err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC); err != nil {
		return nil, nil, err
	}
	_ = syscall.Fchmod(ends[1], 0o666)     // for processes that change their user; not every runtime needs it
	_ = syscall.SetNonblock(ends[0], true) // so that waiting needs no thread
	pipe, pipeErr := unix.FcntlInt(uintptr(ends[0]), unix.F_DUPFD_CLOEXEC, high)
	file, fileErr := unix.FcntlInt(uintptr(stream), unix.F_DUPFD_CLOEXEC, high)
	if err := errors.Join(pipeErr, fileErr); err != nil {
		return nil, nil, err
	}
	err := errors.Join(syscall.Dup3(ends[1], stream, 0), syscall.Close(ends[0]), syscall.Close(ends[1]))
	return os.NewFile(uintptr(pipe), "pipe"), os.NewFile(uintptr(file), "output"), err
}

// finish copies the rest, after the container's other processes were killed.
func (o *output) finish() {
	const patience = 5 * time.Second // another container may have been given a pipe
	_, _ = os.Stdout.Close(), os.Stderr.Close()
	for _, r := range o.readers {
		_ = r.SetReadDeadline(time.Now().Add(patience))
	}
	o.copying.Wait()
}
