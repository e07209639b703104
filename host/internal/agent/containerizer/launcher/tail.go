package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/logship"
)

// The shortest and the longest wait for more output.
const (
	firstLook = 200 * time.Microsecond
	lastLook  = 50 * time.Millisecond
)

// tail follows a file in the sandbox, even across rotations. A client can keep it open indefinitely, so it must not refer to the container.
type tail struct {
	attached *attachments
	gone     <-chan struct{} // closed when the container has ended
	path     string
	ctx      context.Context //nolint:containedctx // ended by Close
	stop     context.CancelFunc

	mu   sync.Mutex
	file *os.File // nil as long as there has been none
}

func (l *Launcher) openTail(c *container, name string, replay bool) (*tail, error) {
	r := c.recorded()
	if r.Heritage.Sandbox == "" {
		return nil, errOlder
	}
	t := &tail{
		attached: c.attached, gone: c.gone, path: filepath.Join(r.Heritage.Sandbox, name),
	}
	var err error
	if t.file, err = logship.Open(t.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("open the container's output: %w", err)
	}
	if replay {
		_ = t.file.Close()
		t.file = nil // Read starts with the oldest
	} else {
		_, _ = t.file.Seek(0, io.SeekEnd) // fails only without a file
	}
	t.ctx, t.stop = context.WithCancel(l.ctx)
	return t, nil
}

// Read waits for output. It looks more often after output and after input, so that a terminal echoes at once.
func (t *tail) Read(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for pause := firstLook; t.ctx.Err() == nil; pause = min(pause+pause/2, lastLook) {
		over, typed := t.over(), t.attached.nextInput()
		if n, err := t.read(b); over || !errors.Is(err, io.EOF) {
			return n, err
		}
		select {
		case <-typed:
			pause = firstLook
		case <-time.After(pause):
		case <-t.gone:
		case <-t.ctx.Done():
		}
	}
	return 0, os.ErrClosed
}

func (t *tail) over() bool {
	select {
	case <-t.gone:
		return true
	default:
		return false
	}
}

// read returns io.EOF if there is nothing new.
func (t *tail) read(b []byte) (int, error) {
	if n, _ := t.file.Read(b); n > 0 {
		return n, nil
	}
	current, _ := t.file.Stat()
	if offset, err := t.file.Seek(0, io.SeekCurrent); err == nil && current != nil && offset > current.Size() { // it was emptied
		_, _ = t.file.Seek(0, io.SeekStart)
		return t.file.Read(b)
	}
	next, _ := logship.Successor(t.path, t.file) // after an error, the next read tries again
	if next == nil {
		return 0, io.EOF
	}
	if n, _ := t.file.Read(b); n > 0 { // written just before the rotation
		return n, next.Close()
	}
	_ = t.file.Close()
	t.file = next
	return t.file.Read(b)
}

// Close interrupts Read.
func (t *tail) Close() error {
	t.stop()
	t.mu.Lock()
	defer t.mu.Unlock()
	_ = t.file.Close() // only read, and there may be none
	return nil
}
