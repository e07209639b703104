//go:build linux

package cgroups

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A task can pass a file in memory to another one, and end. The kernel goes on charging that memory to the ended task's cgroup, while the
// master offers it to others. So we keep such a cgroup to see what it still has, and count that toward the tenant's running containers.

const (
	// leastRemains is what a cgroup must have to be kept. The kernel's figures aren't more exact.
	leastRemains = 1 << 20
	// freeRemains is how much a tenant may have on top of its requests.
	freeRemains = 64 << 20
)

// accountID names a tenant on an agent.
type accountID struct{ parent, tenant string }

// account lists a tenant's containers. It's deleted when the last one ends, since none is left to hold a file open.
type account struct {
	running map[group]bool
	remains map[group]bool
	checked bool // by collect
}

// admit adds a container to its tenant's account.
func (i *Isolator) admit(g group, tenant string) {
	if tenant == "" {
		return
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	id := accountID{g.parent(), tenant}
	if i.accounts[id] == nil {
		i.accounts[id] = &account{running: map[group]bool{}, remains: map[group]bool{}}
	}
	i.accounts[id].running[g], i.tenants[g] = true, id
}

// retire takes an ended container from its tenant's account, and returns the cgroups to remove now.
func (i *Isolator) retire(g group) []group {
	folder := i.hierarchy.memory(g)
	keep := table(folder, "memory.stat")["shmem"] >= leastRemains && read(folder, "cgroup.procs") == ""
	i.mu.Lock()
	defer i.mu.Unlock()
	id := i.tenants[g]
	delete(i.tenants, g)
	a := i.accounts[id]
	if a == nil {
		return []group{g}
	}
	if delete(a.running, g); len(a.running) == 0 {
		delete(i.accounts, id)
		return append(slices.Collect(maps.Keys(a.remains)), g)
	}
	if !keep {
		return []group{g}
	}
	if a.remains[g] = true; !a.checked {
		a.checked = true
		go i.collect(id, a)
	}
	return nil
}

// collect ends a tenant's containers if the remains don't fit into what they have requested. It returns when there are no more remains.
func (i *Isolator) collect(id accountID, a *account) {
	for over := false; ; {
		time.Sleep(crowdingInterval)
		remains, running := i.inspect(id, a)
		if len(remains) == 0 {
			return
		}
		left := i.measure(a, remains)
		excess := left - freeRemains
		for m, requested := range running {
			if excess > 0 {
				stat := table(i.hierarchy.memory(m.group), "memory.stat")
				excess -= max(requested-int64(stat["anon"]+stat["rss"]+stat["shmem"]), 0) //nolint:gosec // amounts of memory; rss is version 1's anon
			}
		}
		if over && excess > 0 { // only the second time, because the kernel takes a while to free a container's own files
			for m := range running { // there is no telling which one holds the files
				i.evict(m, isolator.Limitation{Reason: isolator.LimitationMemory, Message: fmt.Sprintf(
					"Memory limit exceeded: ended tasks of %s have left %d MB of files in memory on this agent, which count toward its other tasks. "+
						"Close or delete the files, or request more memory", id.tenant, left>>20)})
			}
		}
		over = excess > 0
	}
}

// inspect returns an account's remains, and how much memory each of its watched containers has requested. If it returns no remains,
// collect must stop.
func (i *Isolator) inspect(id accountID, a *account) ([]group, map[*member]int64) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if a.checked = len(a.remains) > 0 && i.accounts[id] == a; !a.checked {
		return nil, nil
	}
	running := map[*member]int64{}
	for m := range i.members[id.parent] {
		if a.running[m.group] {
			running[m] = m.memory
		}
	}
	return slices.Collect(maps.Keys(a.remains)), running
}

// measure returns how many bytes the remains have, and removes those that have next to none.
func (i *Isolator) measure(a *account, remains []group) (sum int64) {
	for _, g := range remains {
		if n := table(i.hierarchy.memory(g), "memory.stat")["shmem"]; n >= leastRemains {
			sum += int64(n) //nolint:gosec // an amount of memory
		} else if i.remove(context.Background(), g) == nil {
			i.mu.Lock()
			delete(a.remains, g)
			i.mu.Unlock()
		}
	}
	return sum
}
