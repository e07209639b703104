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

// SocketPair returns two connected sockets. The first is non-blocking, so reading from it doesn't tie up a thread.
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

// OpenUnpolled is like os.OpenFile, but skips the five system calls that set up polling. Use it for files whose reads never block.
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

// SocketPath returns a path for a socket in a folder. If the full path is too long for a socket, it returns a shorter
// alias on systems that support one. The path works for all processes of this user until the done function is called.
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

// Accept takes a pending connection from a socket that Listen returned, and fails if there is none. The connection is non-blocking.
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
