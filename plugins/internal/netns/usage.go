//go:build linux

package netns

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/procfs"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Usage returns what containers have received and sent, on all their networks. pathOf returns where a namespace is mounted.
func Usage(ctx context.Context, containers []isolator.Container, pathOf func(isolator.Container) string) (map[string]isolator.Usage, error) {
	out := make(map[string]isolator.Usage, len(containers))
	err := inNamespace(func() error { return nil }, func() error {
		for _, c := range containers {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			path := pathOf(c)
			if !Exists(path) || joinNamespace(path) != nil {
				continue // it has no network of its own, or was just removed
			}
			u, err := traffic()
			if err != nil {
				return fmt.Errorf("read the traffic of container %s: %w", c.ID, err)
			}
			out[c.ID] = u
		}
		return nil
	})
	return out, err
}

// traffic returns the traffic of the current thread's network namespace, without that between its own processes.
func traffic() (isolator.Usage, error) {
	proc, err := procfs.NewFS("/proc/thread-self")
	if err != nil {
		return isolator.Usage{}, err
	}
	devices, err := proc.NetDev()
	if err != nil {
		return isolator.Usage{}, err
	}
	delete(devices, "lo")
	t := devices.Total()
	return isolator.Usage{
		Timestamp:  time.Now(),
		NetRxBytes: &t.RxBytes, NetRxPackets: &t.RxPackets, NetRxErrors: &t.RxErrors, NetRxDropped: &t.RxDropped,
		NetTxBytes: &t.TxBytes, NetTxPackets: &t.TxPackets, NetTxErrors: &t.TxErrors, NetTxDropped: &t.TxDropped,
	}, nil
}
