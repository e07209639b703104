package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/containerizer/drain"
	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// attachments is what clients use of a container's streams.
type attachments struct {
	pipes         []*drain.Reader // stdout and stderr of a debug container
	output, input bool            // a client has the pipes, or the input
	typed         chan struct{}   // closed at the next input; nil if nobody waits for that
}

func streamsOf(s *containerizer.Spec) initproto.Streams {
	if t := s.Terminal; t != nil {
		return initproto.Streams{Terminal: true, Rows: uint32(t.Rows), Columns: uint32(t.Columns)}
	}
	return initproto.Streams{Stdin: s.Stdin}
}

// preparePipes leads a debug container's output to the agent.
func preparePipes(_ context.Context, c *container, plan *merged) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, theirs := range []**os.File{&plan.stdout, &plan.stderr} {
		r, w, err := outputPair()
		if err != nil {
			return fmt.Errorf("prepare the output: %w", err)
		}
		*theirs, c.attached.pipes = w, append(c.attached.pipes, drain.New(r))
	}
	return nil
}

// takePipes returns a debug container's output, but only once.
func (c *container) takePipes() []*drain.Reader {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attached.output {
		return nil
	}
	c.attached.output = true
	return c.attached.pipes
}

// lingerTime is how long a debug container's output waits for a client that is slower than the whole command.
const lingerTime = 10 * time.Second

// linger keeps a forgotten debug container for a while if nobody has its output. The caller holds l.mu.
func (l *Launcher) linger(c *container) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.record.Debug || c.attached.output {
		return
	}
	l.lingering[c.id] = c
	time.AfterFunc(lingerTime, func() {
		for _, pipe := range c.takePipes() {
			_ = pipe.Close()
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.lingering, c.id)
	})
}

// attachable returns a container once it has started.
func (l *Launcher) attachable(ctx context.Context, id string) (*container, error) {
	l.mu.Lock()
	c := cmp.Or(l.containers[id], l.lingering[id])
	l.mu.Unlock()
	if c == nil {
		return nil, containerizer.ErrUnknownContainer
	}
	return c, c.awaitStart(ctx)
}

// Output returns what a command writes; see containerizer.Attacher.
func (l *Launcher) Output(ctx context.Context, id string, replay bool) (containerizer.Output, error) {
	if c := l.find(id); c != nil && !c.reached(running) {
		replay = true // or it would miss what the command writes first
	}
	c, err := l.attachable(ctx, id)
	if err != nil {
		return containerizer.Output{}, err
	}
	if c.record.Debug {
		pipes := c.takePipes()
		if pipes == nil {
			return containerizer.Output{}, containerizer.ErrAttached
		}
		return containerizer.Output{Stdout: pipes[0], Stderr: pipes[1]}, nil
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
func (c *container) useInput(used bool) (was bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	was, c.attached.input = c.attached.input, used
	return was
}

// nextInput returns a channel that is closed when a client has written to the command.
func (c *container) nextInput() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.attached.typed == nil {
		c.attached.typed = make(chan struct{})
	}
	return c.attached.typed
}

// noteInput wakes those who wait for nextInput.
func (c *container) noteInput() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a := &c.attached; a.typed != nil {
		close(a.typed)
		a.typed = nil
	}
}
