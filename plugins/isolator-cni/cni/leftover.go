//go:build linux

package cni

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// endLeftovers kills the CNI plugins that still work for a container, with what they have started, and waits for their end. If this
// plugin is killed, its CNI plugins go on. Without this, they could connect a container that was just disconnected.
func endLeftovers(ctx context.Context, container string) error {
	all, err := procfs.AllProcs()
	if err != nil {
		return fmt.Errorf("look for CNI plugins: %w", err)
	}
	for _, p := range all {
		// Skip tasks, which are in other pid namespaces. Each of their processes can have an environment with a million variables, at no
		// cost to the task. On some kernels, it can also make us wait for its link to the namespace, but not for its status.
		if status, _ := p.NewStatus(); len(status.NSpids) != 1 {
			continue
		}
		fd, err := unix.PidfdOpen(p.PID, 0) // first, so that the process that is looked at is the one that is killed
		if err != nil {
			continue // it has ended
		}
		env, _ := p.Environ()
		if slices.Contains(env, "CNI_CONTAINERID="+container) {
			err = endProcess(ctx, fd)
		}
		if err = errors.Join(err, unix.Close(fd)); err != nil {
			return fmt.Errorf("end process %d of a CNI plugin: %w", p.PID, err)
		}
	}
	return nil
}

// endProcess kills a process and waits until it has ended.
func endProcess(ctx context.Context, fd int) error {
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	const patience, steps = 100, 50 // milliseconds, and how many of them
	for range steps {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, patience) //nolint:gosec // a descriptor
		if n > 0 || err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return sdk.Errorf(sdk.Unavailable, "it doesn't end although it was killed")
}
