package launcher

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// isolatorState is an isolator that gets no calls until its Recover has succeeded. If its plugin is restarted later, the
// plugin's facade calls Recover again.
type isolatorState struct {
	containerizer.IsolatorInstance

	ready   chan struct{} // closed when Recover has succeeded
	builtIn bool          // see Config.Runtime
}

func newIsolatorState(i containerizer.IsolatorInstance) *isolatorState {
	return &isolatorState{IsolatorInstance: i, ready: make(chan struct{})}
}

// The first and the longest wait before a call is tried again.
const (
	firstBackoff = 10 * time.Millisecond
	lastBackoff  = time.Second
)

// call calls f until it succeeds, returns a final error, or ctx ends. It first waits until the isolator is ready.
func (i *isolatorState) call(ctx context.Context, f func(context.Context) error) error {
	return callReady(ctx, i.ready, f)
}

// callReady calls a plugin once it's ready, and again while its error says that trying again can help, until ctx ends.
func callReady(ctx context.Context, ready <-chan struct{}, f func(context.Context) error) error {
	var last error
	pause := backoff.Backoff{First: firstBackoff, Last: lastBackoff}
	for {
		select {
		case <-ready:
			if last = f(ctx); last == nil || sdk.CodeOf(last).Final() {
				return last
			}
		case <-ctx.Done():
		}
		if pause.Wait(ctx) != nil {
			return givenUp(ctx, last)
		}
	}
}

// givenUp returns the error of a call that was tried until ctx ended.
func givenUp(ctx context.Context, last error) error {
	if cause := context.Cause(ctx); errors.Is(cause, errDestroyed) || errors.Is(cause, errClosed) {
		return cause
	}
	if last == nil || sdk.CodeOf(last) == sdk.DeadlineExceeded {
		return sdk.Errorf(sdk.Unavailable, "it is not available: %w", context.Cause(ctx))
	}
	return sdk.Errorf(sdk.Unavailable, "it is not available: %w", last)
}

// named adds the isolator's name to an error, unless it's there.
func (i *isolatorState) named(err error) error {
	prefix := fmt.Sprintf("isolator %q: ", i.Name)
	if strings.HasPrefix(err.Error(), prefix) {
		return err
	}
	return fmt.Errorf("%s%w", prefix, err)
}

// knownTo reports whether an isolator gets calls about the container. To isolators, a debug container is part of its parent.
func (c *container) knownTo(i *isolatorState) bool {
	if i.builtIn {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.runtime == i && !c.record.Debug
	}
	select {
	case <-c.isolating:
	default:
		if c.spec.ID != "" { // a new container that no isolator has seen yet, so none has to clean up after it
			return false
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.record.Debug && (c.record.Parent == "" || c.record.Covers[i.Name] == nil)
}

// isolatorsOf returns the isolators that get calls about a container.
func (l *Launcher) isolatorsOf(c *container) []*isolatorState {
	return slices.DeleteFunc(slices.Clone(l.isolators), func(i *isolatorState) bool { return !c.knownTo(i) })
}

// prepareIsolators calls every isolator's Prepare in order, merges their plans, and keeps their handles in the record.
func (l *Launcher) prepareIsolators(ctx context.Context, c *container, plan *merged) error {
	c.beginIsolating()
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	var covers map[string][]string
	if c.parent != nil && c.spec.ShareCgroups {
		covers = c.parent.recorded().Covers
	}
	c.mu.Lock()
	c.record.Covers = covers
	c.mu.Unlock()
	for _, i := range l.isolators {
		part := isolator.Plan{CgroupPaths: covers[i.Name], Passive: true}
		if part.CgroupPaths == nil {
			var err error
			spec := plan.isolatorSpec(c, c.forIsolator(l.config.Instance, i))
			spec.FirstImage = l.firstImage(c.spec.FirstImage)
			if part, err = i.prepare(ctx, c, spec); err != nil {
				return i.named(err)
			}
		}
		if err := plan.add(i.Name, part); err != nil {
			return err
		}
		if !part.Passive {
			plan.active = append(plan.active, i)
		}
	}
	return plan.checkNetworks(c.spec.Networks)
}

// prepare calls Prepare, and saves the results that later calls need in the container's record.
func (i *isolatorState) prepare(ctx context.Context, c *container, spec isolator.Spec) (part isolator.Plan, err error) {
	c.wait("isolator " + i.Name)
	err = i.call(ctx, func(ctx context.Context) (err error) {
		part, err = i.Isolator.Prepare(ctx, spec)
		return err
	})
	if err != nil {
		return part, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.setHandle(i, part.Handle)
	if part.CoversNested && len(part.CgroupPaths) > 0 && c.spec.Idle && c.parent == nil { // other containers rarely have nested ones
		if c.record.Covers == nil {
			c.record.Covers = map[string][]string{}
		}
		c.record.Covers[i.Name] = part.CgroupPaths
	}
	return part, nil
}

func (m *merged) isolatorSpec(c *container, as isolator.Container) isolator.Spec {
	s := &c.spec
	spec := isolator.Spec{
		Container:   as,
		Framework:   s.Framework,
		Principal:   s.Principal,
		Executor:    s.Executor,
		Task:        s.Task,
		CommandTask: s.CommandTask,
		User:        s.User,
		Sandbox:     s.Sandbox,
		Resources:   s.Resources,
		Limits:      s.Limits,
		Labels:      s.Labels,
		RootFS:      m.RootFS,
		ImageWrites: m.writes(),
		Image:       m.image,
		Volumes:     forIsolators(m.persistent),
		Networks:    s.Networks,
		Hostname:    s.Hostname,
		Input:       s.Stdin || s.Terminal != nil,
	}
	spec.ShareCgroups, spec.Idle = s.ShareCgroups && s.Parent != "", s.Idle
	spec.Terminal = terminalOf(s.Terminal)
	spec.Path, spec.Args = commandLine(s.Command)
	for _, v := range s.Command.Environment {
		if !v.Secret {
			spec.Env = append(spec.Env, v.Name+"="+v.Value)
		}
	}
	return spec
}

// writes returns the folders with what a container writes to its images or its own /tmp. overlayfs's own work folders are in them, too.
func (m *merged) writes() (folders []string) {
	if m.temporary != "" {
		folders = append(folders, m.temporary)
	}
	for _, mount := range slices.Concat(m.RootFS, m.volumes) {
		for _, option := range mount.Options {
			if upper, ok := strings.CutPrefix(option, "upperdir="); ok && mount.Type == "overlay" {
				folders = append(folders, filepath.Dir(upper))
			}
		}
	}
	return append(folders, m.imageCopies...)
}

// isolate calls Isolate of the isolators that need it, in order, while the container's first process waits.
func (l *Launcher) isolate(ctx context.Context, c *container, plan *merged) error {
	pluginPlan := plan.forPlugins(c.spec)
	for _, i := range plan.active {
		err := i.call(ctx, func(ctx context.Context) error {
			return i.Isolator.Isolate(ctx, isolator.IsolateRequest{
				Container: c.forIsolator(l.config.Instance, i), PID: c.process.pid, Plan: pluginPlan,
			})
		})
		if err != nil {
			return i.named(err)
		}
	}
	return nil
}

// cleanUpIsolators calls every isolator's Cleanup in reverse order, even if one of them fails.
func (l *Launcher) cleanUpIsolators(c *container) error {
	c.changing.Lock()
	defer c.changing.Unlock()
	var errs error
	for _, i := range slices.Backward(l.isolatorsOf(c)) {
		if err := l.cleanUpOne(i, c.forIsolator(l.config.Instance, i)); err != nil {
			errs = errors.Join(errs, err)
		}
	}
	return errs
}

func (l *Launcher) cleanUpOne(i *isolatorState, c isolator.Container) error {
	err := tryCleanUp(l.ctx, func() error {
		err := i.call(l.ctx, func(ctx context.Context) error { return i.Isolator.Cleanup(ctx, isolator.CleanupRequest{Container: c}) })
		if sdk.CodeOf(err) == sdk.NotFound {
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("clean up: %w", i.named(err))
	}
	return nil
}

// tryCleanUp calls f up to four times, until it succeeds or ctx ends. The cause of an error may be a process that was
// just killed, and is gone the next time.
func tryCleanUp(ctx context.Context, f func() error) error {
	var err error
	for try := range 4 {
		if err = f(); err == nil || backoff.Sleep(ctx, firstBackoff<<(2*try)) != nil {
			return err
		}
	}
	return err
}

// watch starts to listen to isolators for limits that the container reaches. When it reaches one, it's destroyed.
func (l *Launcher) watch(c *container, isolators []*isolatorState) {
	ctx, stop := context.WithCancel(l.ctx)
	c.mu.Lock()
	c.stopWatching = stop
	c.mu.Unlock()
	for _, i := range isolators {
		c.watchers.Go(func() { l.watchOne(ctx, i, c) })
	}
}

func (l *Launcher) watchOne(ctx context.Context, i *isolatorState, c *container) {
	err := i.call(ctx, func(ctx context.Context) error {
		return i.Isolator.Watch(ctx, isolator.WatchRequest{Container: c.forIsolator(l.config.Instance, i)}, func(reached isolator.Limitation) error {
			l.limited(c, limitation(i.Name, reached))
			return nil
		})
	})
	// A container that has ended in the meantime can't be watched, and needn't be.
	if err != nil && ctx.Err() == nil && !c.reached(ended) {
		l.log(c).Warn("could not watch the container's limits", "isolator", i.Name, "error", err)
	}
}

// limited reports a limit that was reached, and destroys the container.
func (l *Launcher) limited(c *container, reached containerizer.Limitation) {
	if c.reached(reported) {
		l.log(c).Warn("isolator reported a limit after the container's end", "limitation", reached.Message)
		return
	}
	l.emit(containerizer.Limited{ID: c.id, Limitation: reached})
	select {
	case <-c.launched: // an interrupted launch would be reported as failed, without the limit
		c.kill()
	case <-l.ctx.Done():
	}
}

// maxLimitationRanges is how many port ranges a limitation keeps. A container can listen on thousands of ports, and the agent keeps and
// records the limitation long after the container's end.
const maxLimitationRanges = 32

// limitation converts an isolator's limitation for the agent.
func limitation(name string, l isolator.Limitation) containerizer.Limitation {
	out := containerizer.Limitation{Isolator: name, Message: l.Message}
	switch l.Reason {
	case isolator.LimitationMemory:
		out.Resource = "mem"
	case isolator.LimitationDisk:
		out.Resource = "disk"
	}
	for r := range l.Resources.All() {
		if out.Resource == "" || r.Name == out.Resource {
			if r.Kind != resource.KindSet {
				out.Resource, out.Amount = r.Name, r.Scalar
				out.Ranges = slices.Clone(r.Ranges[:min(len(r.Ranges), maxLimitationRanges)])
			}
			break
		}
	}
	return out
}

// known returns all containers, as an isolator's Recover expects them.
func (l *Launcher) known(i *isolatorState) []isolator.Container {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := make([]isolator.Container, 0, len(l.containers))
	for _, c := range l.containers {
		if c.knownTo(i) {
			known = append(known, c.forIsolator(l.config.Instance, i))
		}
	}
	return known
}

// endedAmong returns the IDs of ended and killed containers, including everything nested in them. Isolators need this list because a
// restarted agent may offer those containers' resources before they are cleaned up. A task can even keep a killed container from exiting.
func (l *Launcher) endedAmong(all []isolator.Container) (ids []string) {
	over := func(c *container) bool { return c.reached(ended) || c.wasDestroyed() }
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, one := range all {
		c := l.containers[one.ID]
		for c != nil && !over(c) && c.recorded().Parent != "" {
			c = c.parent // nil if it's forgotten
		}
		if c == nil || over(c) {
			ids = append(ids, one.ID)
		}
	}
	return ids
}

// recoverIsolators starts to recover every isolator in the background.
func (l *Launcher) recoverIsolators() {
	for _, i := range l.isolators {
		l.spawn(func() { l.recoverIsolator(i) })
	}
}

// awaitAgent waits until the agent has recovered, or the launcher is closed.
func (l *Launcher) awaitAgent() {
	if l.config.Recovered != nil {
		select {
		case <-l.config.Recovered:
		case <-l.ctx.Done():
		}
	}
}

// recoverIsolator calls an isolator's Recover until it succeeds, and cleans up the containers that only the isolator knows.
func (l *Launcher) recoverIsolator(i *isolatorState) {
	if l.awaitAgent(); l.ctx.Err() != nil {
		return
	}
	pause := backoff.Backoff{First: firstBackoff, Last: lastBackoff}
	for {
		known := l.known(i)
		unknown, err := i.Isolator.Recover(l.ctx, isolator.RecoverRequest{Instance: l.config.Instance, Containers: known, Ended: l.endedAmong(known)})
		if err == nil {
			l.chargeRecovered(i)
			close(i.ready)
			l.cleanUnknown(i, unknown)
			return
		}
		if sdk.CodeOf(err).Final() {
			l.config.Logger.Error("isolator did not recover its containers", "isolator", i.Name, "error", err)
			pause.First = lastBackoff
		}
		if pause.Wait(l.ctx) != nil {
			return
		}
	}
}

// chargeRecovered tells an isolator which principal owns each container, if it's an Accountant.
func (l *Launcher) chargeRecovered(i *isolatorState) {
	accountant, ok := i.Isolator.(containerizer.Accountant)
	if !ok {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, c := range l.containers {
		accountant.Charge(id, c.recorded().Principal)
	}
}

// cleanUnknown cleans up the containers that only the isolator knows.
func (l *Launcher) cleanUnknown(i *isolatorState, unknown []isolator.Container) {
	for _, u := range unknown {
		if c := l.find(u.ID); u.Instance != l.config.Instance || c != nil && !c.record.Debug { // a session of version 1 has files of its own
			continue
		}
		l.config.Logger.Info("cleaning up an unknown container", "isolator", i.Name, "container", u.ID)
		if err := l.cleanUpOne(i, u); err != nil && l.ctx.Err() == nil {
			l.config.Logger.Error("could not clean up an unknown container", "container", u.ID, "error", err)
		}
	}
}
