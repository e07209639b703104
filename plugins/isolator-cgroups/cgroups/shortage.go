//go:build linux

package cgroups

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/sys/cgroupdir"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The containers' memory limits can add up to more than the machine has. When memory runs out, the kernel kills the
// process with the highest OOM score. That can be the wrong victim: a large process in a container that is within its
// request, while another container exceeds its request with many small processes. So this file kills whole containers
// shortly before the kernel would act. If that comes too late, oom_score_adj still guides the kernel.

const (
	// The headroom is the memory that should stay available: 1/16 of a limit, but no more than mostHeadroom.
	headroomShare = 16
	mostHeadroom  = 512 << 20
	// fillRate is how fast memory is assumed to fill up, in bytes per millisecond. It determines the pause between measurements.
	fillRate      = 8 << 20
	shortestPause = 10 * time.Millisecond
	longestPause  = time.Second
	// freeingTime is how long to wait for a killed container's memory. Its in-memory files aren't freed until the agent cleans up.
	freeingTime = 5 * time.Second
	// surveyPause is the pause after a search finds no container to kill. A search is costly, because it reads files for every container.
	surveyPause = 50 * time.Millisecond
)

// preventShortage kills containers in the parent cgroup whenever memory runs low. It runs until ctx ends.
func (i *Isolator) preventShortage(ctx context.Context, parent group) {
	var freeing int64 // bytes used by the containers killed during this shortage
	var deadline time.Time
	for {
		spare := i.spareMemory(parent)
		pause := min(max(time.Duration(spare/fillRate)*time.Millisecond, shortestPause), longestPause)
		if spare >= 0 || time.Now().After(deadline) {
			freeing = 0
		}
		if spare+freeing < 0 {
			if freed := i.freeMemory(parent, freeing); freed > 0 {
				freeing, deadline = freeing+freed, time.Now().Add(freeingTime)
			} else {
				pause = surveyPause
			}
		}
		if backoff.Sleep(ctx, pause) != nil {
			return
		}
	}
}

// spareMemory returns how many more bytes the containers in the given cgroup can use before memory runs low on the machine,
// in that cgroup, or in one of its ancestors. Low means less than the headroom. The result is negative during a shortage.
func (i *Isolator) spareMemory(parent group) int64 {
	headroom := func(limit int64) int64 { return min(limit/headroomShare, mostHeadroom) }
	spare := availableMemory(i.proc) - headroom(i.machine)
	for folder := i.hierarchy.memory(parent); !missing(filepath.Join(folder, "memory.stat")); folder = filepath.Dir(folder) {
		if limit := cmp.Or(count(folder, "memory.max"), count(folder, "memory.limit_in_bytes")); limit > 0 && limit < i.machine {
			spare = min(spare, limit-headroom(limit)-i.inUse(folder))
		}
	}
	if !i.config.LimitSwap {
		spare += meminfo("SwapFree")
	}
	return spare
}

// inUse returns a cgroup's unreclaimable memory. On cgroups v1, it doesn't count kernel memory that could be inode or dentry caches.
func (i *Isolator) inUse(folder string) int64 {
	used := held(folder)
	if kernel := count(folder, kernelUsageV1); kernel > 0 {
		used -= min(kernel, i.slab())
	}
	return max(used, 0)
}

// borrower is a container that uses more memory than it has requested.
type borrower struct {
	group         group
	used, request int64
}

func (b borrower) excess() int64 { return b.used - b.request }

// freeMemory kills the containers that are furthest above their requests, until enough memory will be free. It returns how many
// bytes those containers were using. The freeing argument is how many bytes are expected back from containers killed earlier.
func (i *Isolator) freeMemory(parent group, freeing int64) (freed int64) {
	borrowers := i.borrowers(parent)
	lacking := -i.spareMemory(parent) - freeing // measure again, because a container may have ended in the meantime
	for _, b := range borrowers {
		if freed >= lacking {
			break
		}
		i.end(b.group, isolator.Limitation{Reason: isolator.LimitationMemory, Message: fmt.Sprintf(
			"The machine ran out of memory, and this task was furthest above its request: it used %d MB, and has requested %d MB; %s",
			b.used>>20, b.request>>20, requestMore)})
		i.log.Warn("ended a container because memory is running out", "container", b.group.id, "used", b.used, "request", b.request)
		freed += b.used
	}
	return freed
}

const requestMore = "request more, with mem in a job file or mem_reservation in a Compose file"

// borrowers returns the containers in parent that exceed their requests and aren't already ending, the largest excess first.
func (i *Isolator) borrowers(parent group) (all []borrower) {
	for g, request := range i.requests(parent) {
		if b := (borrower{g, i.inUse(i.hierarchy.memory(g)), request}); b.excess() > 0 && !i.isEnding(g) {
			all = append(all, b)
		}
	}
	slices.SortFunc(all, func(a, b borrower) int { return cmp.Compare(b.excess(), a.excess()) })
	return all
}

// requests returns the current memory request of each container in parent. It reads two sources, because i.members
// doesn't have new containers yet, and i.accounts may lack containers that started before a reload.
func (i *Isolator) requests(parent group) map[group]int64 {
	i.mu.Lock()
	members := slices.Collect(maps.Keys(i.members[parent.parent()]))
	i.mu.Unlock()
	requests := map[group]int64{}
	for _, m := range members {
		requests[m.group] = i.requested(m)
	}
	i.accounts.mu.Lock()
	defer i.accounts.mu.Unlock()
	for path, a := range i.accounts.byContainer {
		if c := a.running[path]; c.group.parent() == parent.parent() {
			requests[c.group] = c.memory
		}
	}
	return requests
}

func (i *Isolator) isEnding(g group) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	v := i.records[g.path()]
	return v != nil && v.reached != nil
}

// end kills a container's processes at once, without waiting for the agent. Watch then reports why.
func (i *Isolator) end(g group, why isolator.Limitation) {
	i.mu.Lock()
	if v := i.records[g.path()]; v != nil && v.reached == nil {
		v.reached = &why
	}
	members := slices.Collect(maps.Keys(i.members[g.parent()]))
	i.mu.Unlock()
	for _, m := range members {
		if m.group == g {
			i.evict(m, why)
		}
	}
	if err := cgroupdir.Kill(i.hierarchy.memory(g)); err != nil {
		i.log.Warn("can't end a container that has too much memory", "container", g.id, "error", err)
	}
}
