package launcher

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/image"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/task/docker"
)

// stoppable is a process that can give all processes of its container a grace period; see initproto.Stop.
type stoppable interface {
	stop(s initproto.Stopping) error
}

// Stop starts a container's grace period; see containerizer.Containerizer.
func (l *Launcher) Stop(ctx context.Context, id string, told bool) error {
	c := l.find(id)
	if c == nil {
		return fmt.Errorf("stop container %q: %w", id, containerizer.ErrUnknownContainer)
	}
	signal := cmp.Or(c.recorded().StopSignal, syscall.SIGTERM)
	if signal == syscall.SIGKILL && !told {
		return l.Kill(ctx, id, signal)
	}
	if err := c.stop(signal, told); err != nil {
		return fmt.Errorf("stop container %q: %w", id, err)
	}
	return nil
}

func (c *container) stop(signal syscall.Signal, told bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch p, able := c.process.(stoppable); {
	case c.process == nil || c.phase != running:
		return containerizer.ErrUnknownContainer
	case able:
		return p.stop(initproto.Stopping{Signal: uint32(signal), Told: told}) //nolint:gosec // signals are small
	case told:
		return nil
	}
	return c.process.signal(signal)
}

// stopSignal returns the signal that the task or else its image asks for, or 0. An image with an invalid one still runs, as under Docker.
func stopSignal(want *containerizer.Image, found *image.Image, log io.Writer) syscall.Signal {
	if onWindows {
		return 0
	}
	if want.StopSignal != 0 || found.StopSignal == "" {
		return want.StopSignal
	}
	signal, err := docker.ParseSignal(found.StopSignal)
	if err != nil {
		_, _ = fmt.Fprintf(log, "The image's STOPSIGNAL %.40q is invalid, so the task will get SIGTERM: %v\n", found.StopSignal, err)
	}
	return signal
}
