package launcher

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/sys/memory"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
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
	limit = memory.For(s.Resources.Amount("mem").Float())
	return limit, covers(s.Resources, limit)
}

func covers(r resource.Resources, limit memory.Limit) bool {
	return r.Amount("mem").Float()*(1<<20) >= float64(limit)
}

// errShrunk interrupts a mezzo-fetch that has more memory than its container still requests.
var errShrunk = errors.New("the container has lost memory")

// withMemory calls fetch once mezzo-fetch may run for a container in the given cgroups, which may be nil. If the container loses the
// memory for that, withMemory interrupts fetch and calls it again with less.
func (l *Launcher) withMemory(ctx context.Context, c *container, cgroups []string, fetch func(context.Context, fetchLimits) error) error {
	for {
		attempt, cancel := context.WithCancelCause(ctx)
		err := l.fetchOnce(attempt, cancel, c, cgroups, fetch)
		if cancel(nil); err == nil || !errors.Is(context.Cause(attempt), errShrunk) {
			return err
		}
	}
}

// withSpareMemory is withMemory for a container's URIs. If its memory isn't enough, as for `xz -9` in a small task, withSpareMemory calls fetch
// again with the agent's spare memory. If that isn't enough either, the error is the first one, which says what to request.
func (l *Launcher) withSpareMemory(ctx context.Context, c *container, fetch func(context.Context, fetchLimits) error) error {
	var had memory.Limit
	first := l.withMemory(ctx, c, l.fetchCgroups(c), func(ctx context.Context, limits fetchLimits) error {
		had = limits.memory
		return fetch(ctx, limits)
	})
	spare := min(l.config.Fetcher.SpareMemory, memory.Max)
	if !needsMemory(first) || spare <= had {
		return first
	}
	if err := l.download(ctx, c, true, fetchLimits{memory: spare}, fetch); !needsMemory(err) {
		return err
	}
	return first
}

func needsMemory(err error) bool {
	_, is := errors.AsType[memory.TooLowError](err)
	return is
}

// fetchOnce is one attempt of withMemory. Containers whose requests don't cover the memory go one at a time for each principal.
func (l *Launcher) fetchOnce(
	ctx context.Context, cancel context.CancelCauseFunc, c *container, cgroups []string, fetch func(context.Context, fetchLimits) error,
) error {
	c.mu.Lock()
	c.spec.Resources = c.size.resources
	limit, covered := fetchMemory(c, len(cgroups) > 0)
	c.size.changed = func(r resource.Resources) {
		if covered && !covers(r, limit) {
			cancel(errShrunk)
		}
	}
	c.mu.Unlock()
	return l.download(ctx, c, !covered, fetchLimits{memory: limit, cgroups: cgroups}, fetch)
}

// download calls fetch during a turn; see takeDownloadTurn.
func (l *Launcher) download(ctx context.Context, c *container, borrows bool, limits fetchLimits, fetch func(context.Context, fetchLimits) error) error {
	done, err := l.takeDownloadTurn(ctx, c, borrows)
	if err != nil {
		return err
	}
	defer done()
	return fetch(ctx, limits)
}

// sharesLimits reports whether a new container shares its parent's resource limits.
func (c *container) sharesLimits() bool {
	return c.parent != nil && (c.spec.Debug || c.spec.ShareCgroups)
}
