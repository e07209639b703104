//go:build unix

package launcher

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

// terminal is the master side of a container's terminal. It's safe for concurrent use.
//
// It isn't an os.File, because Go would poll that together with all of the agent's connections. Polling a terminal can wait for a lock
// that the task takes with tcflush, so one starved thread could stop them all.
type terminal struct {
	closing context.Context
	stop    context.CancelFunc

	mu sync.RWMutex
	fd int // -1 after Close
}

// newTerminal returns a terminal that owns the descriptor, which must be non-blocking.
func newTerminal(fd int) *terminal {
	t := &terminal{fd: fd}
	t.closing, t.stop = context.WithCancel(context.Background())
	return t
}

// Write writes all of b, or returns an error. It waits while the terminal is full.
func (t *terminal) Write(b []byte) (written int, err error) {
	pause := backoff.Backoff{First: time.Millisecond, Last: 250 * time.Millisecond}
	for written < len(b) {
		err := t.use(func(fd int) error {
			n, err := unix.Write(fd, b[written:])
			written += max(n, 0)
			return err
		})
		switch {
		case err == nil:
			pause.Reset()
		case !errors.Is(err, unix.EAGAIN) && !errors.Is(err, unix.EINTR):
			return written, err
		case pause.Wait(t.closing) != nil:
			return written, os.ErrClosed
		}
	}
	return written, nil
}

func (t *terminal) resize(size containerizer.Terminal) error {
	return t.use(func(fd int) error {
		return unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: size.Rows, Col: size.Columns})
	})
}

// use calls f with the descriptor, unless the terminal is closed.
func (t *terminal) use(f func(fd int) error) error {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if t.fd < 0 {
		return os.ErrClosed
	}
	return f(t.fd)
}

// Close closes the descriptor, and ends a Write that is waiting.
func (t *terminal) Close() error {
	t.stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	fd := t.fd
	if t.fd = -1; fd < 0 {
		return os.ErrClosed
	}
	return unix.Close(fd)
}
