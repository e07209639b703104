//go:build unix

// Package drain reads a command's output from a pipe, a socket or a terminal up to the command's end. Waiting for the end of the file isn't
// enough, because other processes may keep it open. The package imports only the standard library.
package drain

import (
	"errors"
	"io"
	"os"
	"syscall"
	"time"
)

// Capacity is the most that a pipe holds, unless root has enlarged it.
const Capacity = 1 << 20

// Reader reads a pipe, a socket or a terminal.
type Reader struct {
	file *os.File
	late int // bytes read after Finish
}

// New returns a reader that owns the file, which must be non-blocking.
func New(file *os.File) *Reader { return &Reader{file: file} }

// Finish makes Read return what has been written so far, and then io.EOF. It can be called during Read.
func (r *Reader) Finish() { _ = r.file.SetReadDeadline(time.Unix(1, 0)) }

// Read waits for output, until Finish or Close is called.
func (r *Reader) Read(b []byte) (n int, err error) {
	raw, err := r.file.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failure error
	try := func(fd uintptr) (done bool) {
		for failure = syscall.EINTR; errors.Is(failure, syscall.EINTR); {
			n, failure = syscall.Read(int(fd), b)
		}
		return !errors.Is(failure, syscall.EAGAIN)
	}
	if err = raw.Read(try); errors.Is(err, os.ErrDeadlineExceeded) {
		if r.late >= Capacity {
			return 0, io.EOF
		}
		err = raw.Control(func(fd uintptr) { try(fd) })
		r.late, failure = r.late+max(n, 0), nil
	}
	switch {
	case err != nil:
		return 0, err
	case failure != nil:
		return 0, failure
	case n <= 0:
		return 0, io.EOF
	}
	return n, nil
}

// Close closes the file.
func (r *Reader) Close() error { return r.file.Close() }
