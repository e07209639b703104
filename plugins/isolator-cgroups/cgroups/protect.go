//go:build linux

package cgroups

import (
	"fmt"
	"path/filepath"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
)

// protect sets memory.low on the agent's cgroup and on the cgroup that holds all agents, because a cgroup is only as protected
// as its ancestors. Higher cgroups are left to the operator. Each value is the sum of the children's values. Simply using
// "max" would protect memory that the children didn't request, because systemd mounts cgroups with memory_recursiveprot.
func (i *Isolator) protect(g group) {
	h, v2 := i.hierarchy.(*unified)
	if !v2 {
		return
	}
	for _, parent := range []string{g.parent(), g.root} {
		folder := filepath.Join(h.base, parent)
		if err := sumProtection(folder); err != nil && !missing(folder) { // the cgroup is removed along with its last container
			i.log.Warn("can't protect the memory that containers request", "cgroup", parent, "error", err)
		}
	}
}

// sumProtection sets a cgroup's memory.low to the sum of its children's. It rechecks after each write, in case of concurrent writers.
func sumProtection(folder string) error {
	const tries = 10
	for range tries {
		children, err := cgroupdir.Children(folder)
		if err != nil {
			return fmt.Errorf("list its children: %w", err)
		}
		var sum int64
		for _, child := range children {
			sum += count(filepath.Join(folder, child), "memory.low")
		}
		if count(folder, "memory.low") == sum {
			return nil
		}
		if err := write(folder, "memory.low", sum); err != nil {
			return err
		}
	}
	return nil // another writer keeps changing the values, and will compute the final sum
}
