package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// launch runs the stages, starts the container's first process and releases its command. After an error, cleanUp
// removes what is left.
func (l *Launcher) launch(c *container) error {
	if c.parent != nil { // wait before taking a turn: the parent may be downloading for minutes
		if err := c.awaitParent(c.parent.isolating); err != nil {
			return cause(c, err)
		}
	}
	done, err := l.takeLaunchTurn(c)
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
	for _, s := range l.stagesOf(c) {
		if err := s.run(c, plan); err != nil {
			return cause(c, err)
		}
	}
	if err := c.awaitParent(nil); err != nil {
		return cause(c, err)
	}
	if c.record.Debug {
		return l.enter(c)
	}
	if err := l.findVolumes(c, plan); err != nil {
		return cause(c, err)
	}
	if err := c.checkHeld(plan); err != nil {
		return err
	}
	return l.start(c, plan)
}

// start has a runtime create the container, confines its first process, and starts its command.
func (l *Launcher) start(c *container, plan *merged) error {
	ctx, stop := l.withTimeout(c.ctx)
	defer stop()
	i, err := l.chooseRuntime(c, plan)
	if err != nil {
		return err
	}
	c.wait("isolator " + i.Name)
	if err := i.await(ctx); err != nil {
		return cause(c, err)
	}
	if r, ok := i.Launcher.(containerizer.Replaceable); ok && i.builtIn { // a process that waits for its release ends with the runtime
		var release func()
		ctx, release = r.Pin(ctx)
		defer release()
	}
	if err = l.create(ctx, i, c, plan); err == nil {
		err = l.release(ctx, c, plan)
	}
	if err != nil {
		return cause(c, err)
	}
	c.mu.Lock()
	c.record.SetUp = thisInstant().Uptime - c.record.Created.Uptime
	c.mu.Unlock()
	l.announce(c)
	return nil
}

// announce moves a container whose command has started to running, and reports that.
func (l *Launcher) announce(c *container) {
	c.begin()
	r := c.recorded()
	l.emit(containerizer.Started{
		ID: c.id, Pid: r.Pid, Networks: r.Networks, NetClass: r.NetClass, ImageCheck: r.ImageCheck, Uncovered: r.Uncovered,
		ImageDigest: r.ImageDigest,
	})
	close(c.launched) // only now, or a nested container's Started could come first
}

// withTimeout returns a context for calls to plugins: it ends after the launch timeout.
func (l *Launcher) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, l.config.LaunchTimeout,
		fmt.Errorf("not within the launch timeout of %v", l.config.LaunchTimeout))
}

// release confines the first process and lets it run the command.
func (l *Launcher) release(ctx context.Context, c *container, plan *merged) error {
	c.mu.Lock()
	c.record.Networks, c.record.NetClass = plan.Networks, plan.NetClsClassID
	c.record.JoinedNetwork = plan.joinedNetwork()
	c.record.Created = thisInstant()
	c.mu.Unlock()
	if err := l.save(c); err != nil {
		return err
	}
	if err := l.isolate(ctx, c, plan); err != nil {
		return err
	}
	if err := l.openNetwork(ctx, c, plan); err != nil { // most tasks can do without
		l.complain(c, "ping and low ports not enabled in the container's network", slog.Any("error", err))
	}
	close(c.isolated)
	l.watch(c, plan.active)
	if err := c.checkHeld(plan); err != nil { // check again, because a tenant can delay the mounts
		return err
	}
	if err := errors.Join(l.handOver(c.spec.Sandbox, plan.persistent), l.shareWithGroup(c, plan)); err != nil {
		return err
	}
	if err := context.Cause(c.ctx); err != nil {
		return err
	}
	return l.startCommand(ctx, c)
}

// openNetwork lets every user in a container's own network ping, and perhaps use ports below 1024.
func (l *Launcher) openNetwork(ctx context.Context, c *container, plan *merged) error {
	i := c.runtime
	if !i.can(isolator.CanOpenNetworks) {
		i = l.builtIn
	}
	opener, ok := as[isolator.NetworkOpener](i, isolator.CanOpenNetworks)
	if !ok || !plan.hasNamespace(isolator.NetworkNamespace) {
		return nil
	}
	if err := i.down(); err != nil {
		return err
	}
	return opener.OpenNetwork(ctx, isolator.OpenNetworkRequest{
		Container: c.forIsolator(l.config.Instance, i), Network: c.network(), LowPorts: plan.lowPorts(l.config.Privileges, &c.spec),
	})
}

// network says where a container's network is.
func (c *container) network() isolator.NetworkProcess {
	r := c.recorded()
	return isolator.NetworkProcess{PID: r.Pid, Started: r.Start, Path: r.JoinedNetwork}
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
	case errors.Is(err, errPulled):
		return containerizer.Pulled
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
