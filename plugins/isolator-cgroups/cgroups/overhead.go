//go:build linux

package cgroups

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/sdk"
)

// With version 1, a container's mezzo-init starts outside of its cgroups, and the memory that it allocates before joining them isn't
// charged to anybody. So each container lowers the limit of all containers together. Otherwise, thousands of them would use up what is left for the agent.

const (
	// initOverhead is how much memory that is, at most.
	initOverhead = 2 << 20
	// overheadStep is how many containers change the limit together, so that few launches have to write it.
	overheadStep = 32
)

// overhead is what has been subtracted from the limit of all containers together.
type overhead struct {
	mu    sync.Mutex
	bytes int64
	known bool // an earlier process of this plugin may have subtracted something
}

// coverOverhead adapts the limit of an agent's containers to their number. It returns an error if there is no room for that many.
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
	case errors.Is(err, unix.EBUSY): // the kernel drops caches, but kills nothing
		return sdk.Errorf(sdk.ResourceExhausted, "the %d containers on this agent have used up the memory for tasks: try another agent", n)
	}
	return err
}
