//go:build unix

package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/sys/spawn"
)

// SocketPair returns two connected sockets. Reading from ours doesn't block a thread.
func SocketPair() (ours, theirs *os.File, err error) {
	syscall.ForkLock.RLock()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|spawn.CloseOnExec, 0)
	if err == nil {
		syscall.CloseOnExec(pair[0])
		syscall.CloseOnExec(pair[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, fmt.Errorf("make a socket: %w", err)
	}
	if err := syscall.SetNonblock(pair[0], true); err != nil {
		return nil, nil, errors.Join(err, syscall.Close(pair[0]), syscall.Close(pair[1]))
	}
	return os.NewFile(uintptr(pair[0]), "start socket"), os.NewFile(uintptr(pair[1]), "start socket"), nil
}

// OpenUnpolled is os.OpenFile for files whose reads never block. It skips the five system calls that Go uses to try to poll a file.
func OpenUnpolled(path string, flags int, mode uint32) (*os.File, error) {
	for {
		fd, err := syscall.Open(path, flags|syscall.O_CLOEXEC, mode)
		if err == nil {
			return os.NewFile(uintptr(fd), path), nil
		}
		if !errors.Is(err, syscall.EINTR) {
			return nil, &os.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

func newSocket() (int, error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|spawn.CloseOnExec, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	return fd, err
}

// Listen returns a blocking socket that listens at a path.
func Listen(path string, backlog int) (*os.File, error) {
	return withSocket(path, func(fd int, at syscall.Sockaddr) error {
		if err := syscall.Bind(fd, at); err != nil {
			return err
		}
		return syscall.Listen(fd, backlog)
	})
}

// Connect returns a blocking socket that is connected to a path.
func Connect(path string) (*os.File, error) { return withSocket(path, syscall.Connect) }

func withSocket(path string, use func(int, syscall.Sockaddr) error) (*os.File, error) {
	fd, err := newSocket()
	if err != nil {
		return nil, err
	}
	if err := use(fd, &syscall.SockaddrUnix{Name: path}); err != nil {
		_ = syscall.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

// SocketPath returns a path for a socket in a folder. If the plain path is too long, it returns a shorter one where the
// system allows that. This process and others of the same user can use the path until done is called.
func SocketPath(folder, name string) (path string, done func(), err error) {
	const longest = 100
	if path := filepath.Join(folder, name); len(path) <= longest {
		return path, func() {}, nil
	}
	opened, err := os.Open(folder)
	if err != nil {
		return "", nil, err
	}
	return filepath.Join(PathOf(opened), name), func() { _ = opened.Close() }, nil
}

// Accept returns a connection that is waiting at a socket from Listen, or an error if there is none. Reading from it doesn't block a thread.
func Accept(socket *os.File) (*os.File, error) {
	if err := syscall.SetNonblock(int(socket.Fd()), true); err != nil {
		return nil, err
	}
	fd, err := accept(int(socket.Fd()))
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), socket.Name()), nil
}
