package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/display"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// launch runs the stages, starts the container's first process and releases its command. After an error, cleanUp
// removes what is left.
func (l *Launcher) launch(c *container) error {
	if c.parent != nil { // wait before taking room: the parent may be downloading for minutes
		if err := c.awaitParent(c.parent.isolating); err != nil {
			return cause(c, err)
		}
	}
	if c.spec.Debug || !c.sharesLimits() { // the rest may become guests, which usually aren't counted; see addNesting
		if err := l.back(c); err != nil {
			return err
		}
	}
	leaveDisk, err := l.takeDisk(c)
	if err != nil {
		return cause(c, err)
	}
	defer leaveDisk()
	leave, err := l.takeRoom(c)
	if err != nil {
		return cause(c, err)
	}
	defer leave()
	done, err := l.takeTurn(c)
	if err != nil {
		return cause(c, err)
	}
	defer done()
	// The record comes before anything that the next agent might have to find.
	if err := l.save(c); err != nil {
		return err
	}
	if err := checkPriority(c.spec.Rlimits); err != nil {
		return err
	}
	plan := newMerged()
	plan.sandboxInRoot = cmp.Or(l.config.SandboxInRoot, containerSandbox)
	defer plan.closeOutput()
	defer plan.closeNamespaces()
	for _, s := range l.stagesOf(c) {
		if err := s.run(c, plan); err != nil {
			return cause(c, err)
		}
	}
	if err := c.awaitParent(nil); err != nil {
		return cause(c, err)
	}
	if err := l.findVolumes(c, plan); err != nil {
		return cause(c, err)
	}
	if err := c.checkHeld(plan); err != nil {
		return err
	}
	return l.start(c, plan)
}

// start starts the container's first process and releases its command.
func (l *Launcher) start(c *container, plan *merged) error {
	done, err := l.takePluginStartTurn(c, plan)
	if err != nil {
		return cause(c, err)
	}
	defer done()
	ctx, stop := l.withTimeout(c.ctx)
	defer stop()
	defer l.spares.postpone()()
	held, err := l.hold(ctx, c, plan)
	if err != nil {
		return cause(c, err)
	}
	if err := l.release(ctx, c, plan, held); err != nil {
		return errors.Join(cause(c, err), held.abandon())
	}
	return nil
}

// withTimeout returns a context for calls to plugins: it ends after the launch timeout.
func (l *Launcher) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, l.config.LaunchTimeout,
		fmt.Errorf("not within the launch timeout of %v", l.config.LaunchTimeout))
}

// hold starts the container's first process, which waits before it runs the command.
func (l *Launcher) hold(ctx context.Context, c *container, plan *merged) (held, error) {
	r, err := l.runtimeOf(plan.launcher)
	if err == nil && plan.launcher != "" { // a container that a plugin launches is never a guest
		plan.skipImageCheck("isolator " + plan.launcher + " starts the container")
		err = l.back(c)
	}
	if err != nil {
		return nil, err
	}
	c.use(r)
	return r.create(ctx, c, plan)
}

// release confines the held process and lets it run the command.
func (l *Launcher) release(ctx context.Context, c *container, plan *merged, h held) error {
	defer h.close()
	c.mu.Lock()
	c.record.Networks, c.record.NetClass = plan.Networks, plan.NetClsClassID
	c.record.JoinedNetwork = plan.joinedNetwork()
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		return err
	}
	if err := l.isolate(ctx, c, plan); err != nil {
		return err
	}
	if l.config.Namespaces && plan.hasNamespace(isolator.NetworkNamespace) {
		if err := openNetwork(new(c.recorded()), plan.lowPorts(l.config.Privileges, &c.spec)); err != nil { // most tasks can do without
			l.complain(c, "ping and low ports not enabled in the container's network", slog.Any("error", err))
		}
	}
	inherited := c.record.Guest && c.parent == c.root() // it already has the oom_score_adj of its host
	if c.parent != nil && (c.record.Debug || c.spec.ShareCgroups) && !inherited {
		if err := l.inheritScore(c.parent, c.process.number()); err != nil {
			return err
		}
	}
	close(c.isolated)
	l.watch(c, plan.active)
	if err := h.ready(ctx); err != nil {
		return err
	}
	if err := c.checkHeld(plan); err != nil { // check again, because a tenant can delay the mounts
		return err
	}
	if err := errors.Join(l.handOver(c.spec.Sandbox, plan.persistent), l.shareWithGroup(c, plan)); err != nil {
		return err
	}
	if err := context.Cause(c.ctx); err != nil {
		return err
	}
	if err := h.release(ctx); err != nil {
		return err
	}
	c.begin()
	l.emit(containerizer.Started{ID: c.id, Pid: c.process.number(), Networks: plan.Networks, NetClass: plan.NetClsClassID, ImageCheck: c.record.ImageCheck})
	close(c.launched) // only now, or a nested container's Started could come first
	return nil
}

// cause returns why the launch was interrupted from outside, or err if it wasn't.
func cause(c *container, err error) error {
	if c.ctx.Err() != nil {
		return context.Cause(c.ctx)
	}
	return err
}

// maxFailure limits the text of a launch's error, in bytes.
const maxFailure = 8 << 10

// shorten limits the error of a launch. It can quote anything from the task or its image, and every nested container gets a copy.
func shorten(err error) error {
	if err == nil || len(err.Error()) <= maxFailure {
		return err
	}
	short := errors.New(display.Ends(err.Error(), maxFailure))
	if reasonOf(err) == containerizer.FetchFailed {
		return &fetchError{short}
	}
	return short
}

// reasonOf returns the reason that the agent reports for a launch that ended with err.
func reasonOf(err error) containerizer.Reason {
	var fetch *fetchError
	switch {
	case errors.Is(err, errDestroyed):
		return containerizer.Destroyed
	case errors.As(err, &fetch):
		return containerizer.FetchFailed
	default:
		return containerizer.LaunchFailed
	}
}

func (l *Launcher) log(c *container) *slog.Logger {
	return l.config.Logger.With("container", c.id)
}

// complain logs a line about a container, with a rate limit for each principal. Use it for lines that tenants can trigger.
func (l *Launcher) complain(c *container, msg string, attrs ...slog.Attr) {
	l.mu.Lock()
	attrs, ok := l.complaints.Take(time.Since(l.began), c.recorded().Principal, attrs)
	l.mu.Unlock()
	if ok {
		l.log(c).LogAttrs(l.ctx, slog.LevelInfo, msg, attrs...)
	}
}
