//go:build unix

package launcher

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/netcheck"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// newStream makes a socket for one of a session's streams. It doesn't use a pipe, because a task can lock a pipe forever.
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
		_, _ = socket.Close(), os.Remove(path) // ignore errors: nothing was written to the listener
		done()
	})
	take := func() (*os.File, error) {
		defer remove()
		return proc.Accept(socket)
	}
	return &stream{path: path, take: take, finish: func(string) { remove() }}, nil
}

// duplicate duplicates a socket's file descriptor. Closing the duplicate interrupts writes to it.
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

func (*Launcher) checkByExec(context.Context, *container, isolator.CheckRequest) (isolator.CheckResult, error) {
	return isolator.CheckResult{}, errors.New("the container's runtime can't make the check")
}

// connect has the built-in runtime open a connection, as for a TCP check, and pass the socket to the agent.
func (l *Launcher) connect(ctx context.Context, c *container, address string) (*net.TCPConn, error) {
	checker, ok := as[isolator.Checker](l.builtIn, isolator.CanCheckNetworks)
	if !ok {
		return nil, cmp.Or(l.builtIn.down(), errors.New("the agent's runtime can't connect to containers"))
	}
	s, err := l.newStream(false)
	if err != nil {
		return nil, err
	}
	defer s.finish("")
	result, err := checker.Check(ctx, isolator.CheckRequest{
		Container: c.forIsolator(l.config.Instance, l.builtIn), Scheme: "tcp", Address: address, Network: c.network(), HandOver: s.path,
	})
	if err != nil || result.Failure != "" {
		return nil, cmp.Or(err, errors.New(result.Failure))
	}
	socket, err := s.take()
	if err != nil {
		return nil, fmt.Errorf("take the connection from the agent's runtime, which may need an upgrade: %w", err)
	}
	defer socket.Close()
	return netcheck.Take(socket)
}
