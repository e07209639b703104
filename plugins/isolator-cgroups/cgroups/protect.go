//go:build linux

package cgroups

import (
	"fmt"
	"path/filepath"
)

// protect gives the agent's cgroup, and the root of all agents, the memory.low of their children together. A cgroup is
// protected only as far as its ancestors are. "max" won't do: with the mount option memory_recursiveprot, which systemd
// sets, the children would share what nobody has requested. Cgroups above the root are the operator's.
func (i *Isolator) protect(g group) {
	h, v2 := i.hierarchy.(*unified)
	if !v2 {
		return
	}
	for _, parent := range []string{g.parent(), g.root} {
		folder := filepath.Join(h.base, parent)
		if err := sumProtection(folder); err != nil && !missing(folder) { // it's removed with the last container
			i.log.Warn("can't protect the memory that containers request", "cgroup", parent, "error", err)
		}
	}
}

// sumProtection sets a cgroup's memory.low to the sum of its children's. Other launches and other agents may do that at the same time,
// so it checks again after each write.
func sumProtection(folder string) error {
	const tries = 10
	for range tries {
		children, err := folders(folder)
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
	return nil // whoever keeps changing it sums it up, too
}
