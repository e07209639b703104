//go:build linux

package first

import (
	"errors"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/plugins/internal/rotate"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// output copies the command's output through pipes. Without pipes, a command that reopens /dev/stdout would truncate its log file.
type output struct {
	readers []*os.File
	copying sync.WaitGroup
}

// open replaces stdout and stderr with pipes, and starts copying from the pipes to the original files.
func (o *output) open(limit isolator.Rotation, sandbox string) error {
	// If the sandbox can't be opened, the lines get no times, and a log file that reaches its size limit is truncated instead of rotated.
	folder, _ := unix.Open(sandbox, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	for stream, name := range map[int]string{syscall.Stdout: "stdout", syscall.Stderr: "stderr"} {
		from, file, err := divert(stream)
		if err != nil {
			return err
		}
		to := &rotate.Writer{Name: name, Size: limit.Size, Files: limit.Files, Sandbox: folder, File: file}
		to.Begin()
		o.copy(to, from)
	}
	return nil
}

func (o *output) copy(to io.Writer, from *os.File) {
	o.readers = append(o.readers, from)
	o.copying.Go(func() {
		buffer := make([]byte, 32<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			_, _ = to.Write(buffer[:n]) // a full disk doesn't stop the command
		}
		_ = control(from, func(fd int) error {
			for left := 1 << 20; left > 0; { // the most that a pipe can hold
				n, err := syscall.Read(fd, buffer)
				if n <= 0 {
					return err
				}
				_, _ = to.Write(buffer[:n])
				left -= n
			}
			return nil
		})
	})
}

// divert replaces a file descriptor with a pipe. It returns the pipe's read end, and a duplicate of the original file descriptor.
func divert(stream int) (from *os.File, to int, _ error) {
	const high = 100 // use descriptors from here up, so that low ones stay free when this process takes on the command's open-file limit
	var ends [2]int
	if err := syscall.Pipe2(ends[:], syscall.O_CLOEXEC); err != nil {
		return nil, 0, err
	}
	_ = syscall.Fchmod(ends[1], 0o666)     // so that a process that switches users can reopen the pipe; not every runtime needs this
	_ = syscall.SetNonblock(ends[0], true) // so that waiting needs no thread
	pipe, pipeErr := unix.FcntlInt(uintptr(ends[0]), unix.F_DUPFD_CLOEXEC, high)
	file, fileErr := unix.FcntlInt(uintptr(stream), unix.F_DUPFD_CLOEXEC, high)
	if err := errors.Join(pipeErr, fileErr); err != nil {
		return nil, 0, err
	}
	err := errors.Join(syscall.Dup3(ends[1], stream, 0), syscall.Close(ends[0]), syscall.Close(ends[1]))
	return os.NewFile(uintptr(pipe), "pipe"), file, err
}

// finish copies the output so far. It doesn't wait for EOF, because a daemon or another container may still hold a pipe open.
func (o *output) finish() {
	for _, r := range o.readers {
		_ = r.SetReadDeadline(time.Unix(1, 0))
	}
	o.copying.Wait()
	for _, r := range o.readers {
		Close(r)
	}
}
