//go:build linux

package cgroups

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// With version 1, a container's mezzo-init starts outside of its cgroups, and the memory that it allocates before joining them isn't
// charged to anybody. So each container lowers the combined limit of all containers. Otherwise, thousands of them would use up the memory
// that is reserved for the agent.

const (
	// initOverhead is the most that mezzo-init allocates before it joins the cgroups.
	initOverhead = 2 << 20
	// The limit changes only once per overheadStep containers, so that few launches have to write it.
	overheadStep = 32
)

// overhead tracks how much has been subtracted from the combined limit of all containers.
type overhead struct {
	mu    sync.Mutex
	bytes int64
	known bool // false until the first write: an earlier run of this plugin may have lowered the limit
}

// coverOverhead adjusts the combined limit of an agent's containers for how many there are. It returns an error if they already use more
// than the new limit.
func (i *Isolator) coverOverhead(instance string) error {
	if _, v1 := i.hierarchy.(*separate); !v1 {
		return nil
	}
	i.overhead.mu.Lock()
	defer i.overhead.mu.Unlock()
	i.accounts.mu.Lock()
	n := int64(len(i.accounts.byContainer))
	i.accounts.mu.Unlock()
	together := memoryTogether(i.machine)
	want := min(n/overheadStep*overheadStep*initOverhead, together/2)
	if i.overhead.known && want == i.overhead.bytes {
		return nil
	}
	err := write(i.hierarchy.memory(group{root: i.config.Root, instance: instance}), "memory.limit_in_bytes", together-want)
	switch {
	case err == nil:
		i.overhead.bytes, i.overhead.known = want, true
	case want <= i.overhead.bytes:
		return nil
	case errors.Is(err, unix.EBUSY): // to meet a lower limit, the kernel drops caches but doesn't kill
		return sdk.Errorf(sdk.ResourceExhausted, "the %d containers on this agent have used up the memory for tasks: try another agent", n)
	}
	return err
}
