//go:build unix

package launcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// newStream makes a socket for one of a session's streams. It isn't a pipe, because a task can lock one forever.
func (l *Launcher) newStream(bool) (*stream, error) {
	if err := os.MkdirAll(l.controlFolder(), 0o700); err != nil { // somebody may have cleaned up temporary files
		return nil, err
	}
	path, done, err := proc.SocketPath(l.controlFolder(), "stream-"+rand.Text()[:12])
	if err != nil {
		return nil, err
	}
	socket, err := proc.Listen(path, 1)
	if err != nil {
		done()
		return nil, err
	}
	remove := sync.OnceFunc(func() {
		_, _ = socket.Close(), os.Remove(path) // nothing was written
		done()
	})
	take := func() (*os.File, error) {
		defer remove()
		return proc.Accept(socket)
	}
	return &stream{path: path, take: take, finish: func(string) { remove() }}, nil
}

// duplicate returns another file for the same socket. Closing it interrupts its writes.
func duplicate(f *os.File) (own *os.File, err error) {
	raw, err := f.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) {
		var n int
		if n, err = unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0); err == nil {
			own = os.NewFile(uintptr(n), f.Name())
		}
	})
	return own, cmp.Or(closed, err)
}

// checkByExec is only for Windows.
func (*Launcher) checkByExec(context.Context, *container, isolator.CheckRequest) (isolator.CheckResult, error) {
	return isolator.CheckResult{}, errors.New("the container's runtime can't make the check")
}
