package launcher

import (
	"cmp"
	"context"

	"github.com/mezzo-cluster/mezzo/host/fetcher/memory"
)

// fetchMemory returns how much memory mezzo-fetch may use for a container: what the container has requested and can't use before it
// starts. covered is false if that memory may not be free, because the request is too small or other containers can use it meanwhile.
func fetchMemory(c *container) (limit memory.Limit, covered bool) {
	s := &c.spec
	mem := s.Resources.Amount("mem").Float()
	if c.parent != nil && (s.ShareCgroups || s.Task == "") { // one that isn't a task gets a part of what its executor has
		return memory.For(cmp.Or(mem, c.root().spec.Resources.Amount("mem").Float())), false
	}
	limit = memory.For(mem)
	return limit, mem*(1<<20) >= float64(limit)
}

// takeMemory waits until mezzo-fetch may use the container's fetchMemory. If the container's request doesn't cover that, it takes turns
// with the principal's other such containers. The caller calls done when mezzo-fetch has ended.
func (l *Launcher) takeMemory(ctx context.Context, c *container) (limit memory.Limit, done func(), err error) {
	limit, covered := fetchMemory(c)
	if covered {
		return limit, func() {}, nil
	}
	done, err = l.borrowing.take(ctx, &c.spec, 1)
	return limit, done, err
}
