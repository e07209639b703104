package launcher

import (
	"cmp"
	"context"

	"github.com/mezzo-cluster/mezzo/host/fetcher/memory"
)

// fetchMemory returns how much memory mezzo-fetch may use for a container. That's based on the container's request, which is unused until
// the container starts. covered is false if the memory may not be free, because the request is too small or other containers share it.
func fetchMemory(c *container) (limit memory.Limit, covered bool) {
	s := &c.spec
	mem := s.Resources.Amount("mem").Float()
	if c.parent != nil && (s.ShareCgroups || s.Task == "") { // a nested container that isn't a task uses its executor's memory
		return memory.For(cmp.Or(mem, c.root().spec.Resources.Amount("mem").Float())), false
	}
	limit = memory.For(mem)
	return limit, mem*(1<<20) >= float64(limit)
}

// takeMemory waits until mezzo-fetch may run for a container, and returns its memory limit. Containers whose requests don't cover the limit
// go one at a time for each principal. Call done after mezzo-fetch has exited.
func (l *Launcher) takeMemory(ctx context.Context, c *container) (limit memory.Limit, done func(), err error) {
	limit, covered := fetchMemory(c)
	if covered {
		return limit, func() {}, nil
	}
	done, err = l.borrowing.take(ctx, &c.spec, 1)
	return limit, done, err
}
