package launcher

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/drain"
)

// attachments tracks how clients use a container's streams. It can outlive the container, so it must not refer to it. That would keep the
// container and its ancestors in memory, and nobody is charged for them any more.
type attachments struct {
	mu            sync.Mutex      // taken after the container's
	pipes         []*drain.Reader // stdout and stderr of a debug container
	stdin         *os.File        // the input of a debug container; nil if it has none, or no longer
	output, input bool            // a client has the pipes, or the input
	typed         chan struct{}   // closed at the next input; nil if nobody waits for that
}

// takePipes returns a debug container's output, but only once.
func (a *attachments) takePipes() (containerizer.Output, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.output || a.pipes == nil {
		return containerizer.Output{}, containerizer.ErrAttached
	}
	a.output = true
	return containerizer.Output{Stdout: a.pipes[0], Stderr: a.pipes[1]}, nil
}

// finishPipes makes each pipe end once the command's output has been read, and closes the input.
func (a *attachments) finishPipes() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, pipe := range a.pipes {
		pipe.Finish()
	}
	_ = a.stdin.Close() // it may be nil
	a.stdin = nil
}

// dropPipes closes the pipes, unless a client has them.
func (a *attachments) dropPipes() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.output {
		return
	}
	a.output = true
	for _, pipe := range a.pipes {
		_ = pipe.Close()
	}
}

// lingerTime is how long a debug container's output waits for a client that is slower than the whole command.
const lingerTime = 10 * time.Second

// linger keeps the output of a forgotten debug container for a while. It skips containers that never started: they have no
// output, and a client can launch thousands of them in that time. The caller holds l.mu.
func (l *Launcher) linger(c *container) {
	c.mu.Lock()
	defer c.mu.Unlock()
	id, a := c.id, c.attached
	if !c.record.Debug || c.failure != nil || a.hasClient() {
		a.dropPipes()
		return
	}
	l.lingering[id] = a
	time.AfterFunc(lingerTime, func() {
		a.dropPipes()
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.lingering, id)
	})
}

func (a *attachments) hasClient() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.output
}

// attachable returns a container once it has started.
func (l *Launcher) attachable(ctx context.Context, id string) (*container, error) {
	c := l.find(id)
	if c == nil {
		return nil, containerizer.ErrUnknownContainer
	}
	return c, c.awaitStart(ctx)
}

// Output returns what a command writes; see containerizer.Attacher.
func (l *Launcher) Output(ctx context.Context, id string, replay bool) (containerizer.Output, error) {
	l.mu.Lock()
	c, left := l.containers[id], l.lingering[id]
	l.mu.Unlock()
	switch {
	case c == nil && left != nil:
		return left.takePipes()
	case c == nil:
		return containerizer.Output{}, containerizer.ErrUnknownContainer
	case !c.reached(running):
		replay = true // or it would miss what the command writes first
	}
	if err := c.awaitStart(ctx); err != nil {
		return containerizer.Output{}, err
	}
	if c.record.Debug {
		return c.attached.takePipes()
	}
	stdout, err := l.openTail(c, "stdout", replay)
	if err != nil {
		return containerizer.Output{}, err
	}
	stderr, err := l.openTail(c, "stderr", replay)
	if err != nil {
		return containerizer.Output{}, errors.Join(err, stdout.Close())
	}
	return containerizer.Output{Stdout: stdout, Stderr: stderr}, nil
}

// useInput notes whether a client has the input, and reports whether one had it before.
func (a *attachments) useInput(used bool) (was bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	was, a.input = a.input, used
	return was
}

// nextInput returns a channel that is closed when a client has written to the command.
func (a *attachments) nextInput() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.typed == nil {
		a.typed = make(chan struct{})
	}
	return a.typed
}

// noteInput wakes those who wait for nextInput.
func (a *attachments) noteInput() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.typed != nil {
		close(a.typed)
		a.typed = nil
	}
}
