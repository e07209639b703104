package launcher

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// In a task group with share_cgroups = false, the tasks' cgroups are next to the executor's. The executor holds their resources, so it
// would look idle unless their figures were added to its own.

// cpuTime is user and system time, in seconds.
type cpuTime struct{ user, system float64 }

func (t cpuTime) plus(o cpuTime) cpuTime { return cpuTime{t.user + o.user, t.system + o.system} }

// confinedApart returns the children of a default executor's container that have their own cgroups.
func (l *Launcher) confinedApart(c *container) []*container {
	if c.parent != nil || !c.covered() {
		return nil
	}
	return slices.DeleteFunc(l.childrenOf(c), (*container).covered)
}

// covered reports whether a container is in the cgroups of a default executor.
func (c *container) covered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.record.Covers) > 0
}

// withChildren returns a container's figures plus those of the children that confinedApart returned.
func (l *Launcher) withChildren(c *container, children []*container, measured map[string]containerizer.Usage) containerizer.Usage {
	u := measured[c.id]
	if u.CPUsUserTimeSecs == nil || u.CPUsSystemTimeSecs == nil {
		return u
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, child := range children {
		if m := measured[child.id]; m.CPUsUserTimeSecs != nil && m.CPUsSystemTimeSecs != nil { // otherwise, it's starting or has ended
			child.lastCPU = cpuTime{max(child.lastCPU.user, *m.CPUsUserTimeSecs), max(child.lastCPU.system, *m.CPUsSystemTimeSecs)}
			addAmounts(&u, &m)
		}
	}
	total := c.endedCPU.plus(cpuTime{*u.CPUsUserTimeSecs, *u.CPUsSystemTimeSecs})
	for child := range c.children {
		total = total.plus(child.lastCPU)
	}
	u.CPUsUserTimeSecs, u.CPUsSystemTimeSecs = &total.user, &total.system
	return u
}

// addAmounts adds a task's processes, memory and limits to the totals of its group.
func addAmounts(to, from *containerizer.Usage) {
	add(&to.Processes, from.Processes)
	add(&to.Threads, from.Threads)
	addLimit(&to.CPUsLimit, from.CPUsLimit)
	addLimit(&to.MemLimitBytes, from.MemLimitBytes)
	add(&to.MemTotalBytes, from.MemTotalBytes)
	add(&to.MemTotalMemswBytes, from.MemTotalMemswBytes)
	add(&to.MemKmemUsageBytes, from.MemKmemUsageBytes)
	add(&to.MemKmemTCPUsageBytes, from.MemKmemTCPUsageBytes)
	add(&to.MemFileBytes, from.MemFileBytes)
	add(&to.MemAnonBytes, from.MemAnonBytes)
	add(&to.MemCacheBytes, from.MemCacheBytes)
	add(&to.MemRSSBytes, from.MemRSSBytes)
	add(&to.MemMappedFileBytes, from.MemMappedFileBytes)
	add(&to.MemSwapBytes, from.MemSwapBytes)
	add(&to.MemUnevictableBytes, from.MemUnevictableBytes)
}

// add replaces a figure with a sum, if both parts are known.
func add[T uint32 | uint64 | float64](to **T, from *T) {
	if *to != nil && from != nil {
		*to = new(**to + *from)
	}
}

// addLimit is like add, but if a task has no limit, neither does its group.
func addLimit[T uint64 | float64](to **T, from *T) {
	if add(to, from); from == nil {
		*to = nil
	}
}
