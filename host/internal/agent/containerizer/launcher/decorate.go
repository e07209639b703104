package launcher

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/hook"
)

const (
	// hookCallsAtOnce is how many DecorateContainer calls one principal can have in progress. ContainerEnded has the same limit. If a hook
	// takes its calls one by one, other principals have to wait behind these.
	hookCallsAtOnce = 8
	// hookTurn is how long a call keeps its turn. A call that takes longer is probably waiting for a hook that is down.
	hookTurn = 10 * time.Second
)

// decorate lets the hook plugins change a container.
func (l *Launcher) decorate(ctx context.Context, c *container, _ *merged) error {
	if l.config.Hooks == nil {
		return nil
	}
	c.wait("hook plugins")
	defer c.wait("")
	done, err := l.decorating.takeBriefly(ctx, c, hookCallsAtOnce, hookTurn)
	if err != nil {
		return err
	}
	defer done()
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	return l.config.Hooks.DecorateContainer(ctx, &c.spec)
}

// announceEnd tells the hook plugins that a container has ended. It doesn't wait for them.
func (l *Launcher) announceEnd(c *container) error {
	if l.config.Hooks == nil {
		return nil
	}
	r := hook.ContainerEndedRequest{Container: c.id, Framework: c.record.Framework, Executor: c.record.Executor, Task: c.record.Task}
	tenant, log := c.record.tenant(), l.log(c) // so that the container's memory is freed while the call waits
	l.spawn(func() {
		// Any number of calls can be waiting here. So after the timeout, the call is made without a turn.
		ctx, stop := l.withTimeout(l.ctx)
		defer stop()
		done, _ := l.announcing.lines.TakeBriefly(ctx, tenant, hookCallsAtOnce, hookTurn)
		defer done()
		if err := l.config.Hooks.ContainerEnded(l.ctx, r); err != nil {
			log.Warn("hook missed the end of a container", "error", err)
		}
	})
	return nil
}
