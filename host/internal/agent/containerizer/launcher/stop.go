package launcher

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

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
	if err := c.signal(isolator.SignalRequest{Signal: int(signal), Grace: true, Told: told}); err != nil {
		return fmt.Errorf("stop container %q: %w", id, err)
	}
	return nil
}

// stopSignal returns the task's stop signal, or else the image's, or 0. As in Docker, an invalid signal in the image is only logged.
func stopSignal(want *containerizer.Image, ofImage string, log io.Writer) syscall.Signal {
	if onWindows {
		return 0
	}
	if want.StopSignal != 0 || ofImage == "" {
		return want.StopSignal
	}
	signal, err := docker.ParseSignal(ofImage)
	if err != nil {
		_, _ = fmt.Fprintf(log, "The image's STOPSIGNAL %.40q is invalid, so the task will get SIGTERM: %v\n", ofImage, err)
	}
	return signal
}
