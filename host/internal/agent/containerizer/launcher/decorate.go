package launcher

import (
	"context"

	"github.com/mezzo-cluster/mezzo/sdk/hook"
)

// decorate lets the hook plugins change a container.
func (l *Launcher) decorate(ctx context.Context, c *container, _ *merged) error {
	if l.config.Hooks == nil {
		return nil
	}
	c.wait("hook plugins")
	defer c.wait("")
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
	log := l.log(c) // so that the container's memory is freed while the call waits
	l.spawn(func() {
		if err := l.config.Hooks.ContainerEnded(l.ctx, r); err != nil {
			log.Warn("hook missed the end of a container", "error", err)
		}
	})
	return nil
}
