package launcher

import (
	"context"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	"github.com/mezzo-cluster/mezzo/host/fetcher/memory"
)

// fetchLimits are the limits of one mezzo-fetch process.
type fetchLimits struct {
	memory  memory.Limit
	cgroups []string // the folders of the tenant's cgroups that it runs in; nil if it runs in the agent's
}

// fetchCgroups returns the cgroups in which a container's URIs are fetched: those of its task group, if it shares them. Other containers
// have none yet. A site's program stays outside, because it may need far more memory than the task.
func (l *Launcher) fetchCgroups(c *container) []string {
	byProgram := func(u containerizer.URI) bool { return l.config.Fetcher.HasProgram(u.Value) }
	if !c.sharesLimits() || slices.ContainsFunc(c.spec.URIs, byProgram) {
		return nil
	}
	return slices.Concat(slices.Collect(maps.Values(c.parent.recorded().Covers))...)
}

// fetchMemory returns how much memory mezzo-fetch may use for a container, and whether the container's request covers that. The requested
// memory is unused until the container starts. But if other containers share that memory, mezzo-fetch can use it only from inside their
// cgroups.
func fetchMemory(c *container, inCgroups bool) (limit memory.Limit, covered bool) {
	s := &c.spec
	if c.parent != nil && (s.ShareCgroups || s.Task == "") && !inCgroups { // a nested container that isn't a task uses its executor's memory
		return memory.Min, false
	}
	mem := s.Resources.Amount("mem").Float()
	limit = memory.For(mem)
	return limit, mem*(1<<20) >= float64(limit)
}

// takeMemory waits until mezzo-fetch may run for a container in the given cgroups, which may be nil. Containers whose requests don't cover
// its memory go one at a time for each principal. Call done after mezzo-fetch has exited.
func (l *Launcher) takeMemory(ctx context.Context, c *container, cgroups []string) (limits fetchLimits, done func(), err error) {
	limit, covered := fetchMemory(c, len(cgroups) > 0)
	done = func() {}
	if !covered {
		done, err = l.borrowing.take(ctx, &c.spec, 1)
	}
	return fetchLimits{limit, cgroups}, done, err
}
