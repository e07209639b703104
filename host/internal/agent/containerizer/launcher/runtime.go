package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/docker"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// A container's runtime is the isolator that has claimed it, or else the built-in runtime. A container never changes its runtime.

func (l *Launcher) runtimeOf(name string) (*isolatorState, error) {
	if name == "" {
		return l.builtIn, nil
	}
	for _, i := range l.isolators {
		if i.Name == name && i.Launcher != nil {
			return i, nil
		}
	}
	return nil, fmt.Errorf("isolator %q starts this container, and is not configured", name)
}

func (c *container) runBy() *isolatorState {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.runtime
}

// can reports whether a runtime has an ability. Abilities are known only after the runtime has been up once.
func (i *isolatorState) can(a isolator.Ability) bool {
	if i == nil {
		return false
	}
	able, ok := i.Launcher.(containerizer.Able)
	return ok && able.Can(a)
}

// as returns the runtime as the optional interface T, and reports whether the runtime both implements T and has the ability.
func as[T any](i *isolatorState, a isolator.Ability) (T, bool) {
	t, ok := i.Launcher.(T)
	return t, ok && i.can(a)
}

// down returns the reason that a runtime's plugin is down, or nil if it's up.
func (i *isolatorState) down() error {
	if r, ok := i.Launcher.(containerizer.Replaceable); ok {
		return r.Down()
	}
	return nil
}

// await waits until a runtime accepts calls.
func (i *isolatorState) await(ctx context.Context) error {
	if err := i.call(ctx, func(context.Context) error { return nil }); err != nil {
		return i.explain(ctx, "wait", err)
	}
	return nil
}

// explain turns a runtime's error into a message for the task. Users don't choose the built-in runtime, so the message
// names that runtime only if it's down.
func (i *isolatorState) explain(ctx context.Context, what string, err error) error {
	switch down := i.down(); {
	case !i.builtIn:
		return i.named(fmt.Errorf("%s: %w", what, err))
	case sdk.CodeOf(err).Final():
		return errors.New(strings.TrimPrefix(err.Error(), fmt.Sprintf("isolator %q: ", i.Name)))
	case down != nil:
		return down
	case ctx.Err() != nil:
		return fmt.Errorf("set up the container: %w", context.Cause(ctx))
	}
	return err
}

// limiters returns the isolators that limit and measure containers.
func (l *Launcher) limiters() []*isolatorState {
	if l.builtIn.can(isolator.CanLimit) {
		return append([]*isolatorState{l.builtIn}, l.isolators...)
	}
	return l.isolators
}

// chooseRuntime returns the runtime of a new container. A nested container has its parent's runtime.
func (l *Launcher) chooseRuntime(c *container, plan *merged) (*isolatorState, error) {
	if c.parent != nil {
		theirs := c.parent.recorded().Launcher
		if plan.launcher != "" && plan.launcher != theirs {
			return nil, fmt.Errorf("isolator %q starts this container, which can't be in a task group or nested in a container that it hasn't started", plan.launcher)
		}
		plan.launcher = theirs
	}
	if i := c.spec.Image; i != nil && i.Runtime != "" {
		if label := c.spec.Labels[docker.RuntimeLabel]; label != i.Runtime {
			return nil, fmt.Errorf("the task has the Docker parameter runtime=%s, but its label runtime is %.80q", i.Runtime, label)
		}
		if plan.launcher == "" {
			return nil, fmt.Errorf("the task has the Docker parameter runtime=%s, but this agent has no such runtime: add it to isolator-oci", i.Runtime)
		}
	}
	return l.runtimeOf(plan.launcher)
}

// create asks a runtime to create the container, with its command on hold. After a failure, the runtime's Cleanup
// removes any leftovers.
func (l *Launcher) create(ctx context.Context, i *isolatorState, c *container, plan *merged) error {
	if err := l.checkAbilities(i, &c.spec, plan); err != nil && !i.builtIn { // later checks give better errors for the built-in runtime
		return err
	}
	request, err := l.launchRequest(i, c, plan)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.runtime, c.record.Launcher = i, plan.launcher
	c.mu.Unlock()
	var pid int
	err = i.call(ctx, func(ctx context.Context) (err error) {
		pid, err = i.Launcher.Launch(ctx, request)
		return err
	})
	if err != nil {
		return i.explain(ctx, "launch", err)
	}
	if stater, ok := as[isolator.Stater](i, isolator.CanTellState); ok {
		c.mu.Lock()
		c.record.setHandle(i, stater.HandleOf(c.id))
		c.mu.Unlock()
	}
	var start uint64
	if pid != 0 { // with the built-in runtime, the process may have exited already; Start then reports why
		if start, err = startTime(pid); !i.builtIn && (err != nil || l.inUse(pid, c)) {
			return i.Launcher.Bug("it says that the first process of container %s is %d, which doesn't exist or belongs to another container", c.id, pid)
		}
	}
	c.adopt(l.newProcess(i, c, pid, start))
	// Check again, because the plugin may have been restarted with a different version in the meantime.
	if err := cmp.Or(l.checkAbilities(i, &c.spec, plan), l.checkProbes(i, &c.spec, plan, pid)); err != nil || i.can(isolator.CanHold) {
		return err
	}
	return l.holdPorts(pid, start)
}

// checkAbilities returns an error if the task asks for something that the runtime can't do, and might silently ignore.
func (l *Launcher) checkAbilities(i *isolatorState, s *containerizer.Spec, m *merged) error {
	secretFiles := slices.ContainsFunc(s.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.Secret != nil })
	secretChecks := slices.ContainsFunc(s.Probes, func(p containerizer.Probe) bool { return slices.ContainsFunc(p.Command.Environment, isSecret) })
	revealing := l.config.revealingVolume(s)
	for _, need := range []struct {
		asked   bool
		ability isolator.Ability
		what    string
	}{
		{s.Idle || s.Parent != "", isolator.CanNest, "be a task group or a nested container"},
		{!onWindows && (s.Stdin || s.Terminal != nil), isolator.CanInput, "have a terminal or take input"},
		{s.Linux.Privileged, isolator.CanBePrivileged, "be privileged"},
		{!onWindows && slices.ContainsFunc(s.Probes, runsCommand), isolator.CanCheckCommands, "have checks of type COMMAND"},
		{s.Linux.SharePID, isolator.CanShareMachinePID, "share the agent's PID namespace"},
		{s.Image != nil && s.Image.ReadOnly, isolator.CanProtectRoot, "have a read-only root filesystem"},
		{!onWindows && slices.ContainsFunc(s.Command.Environment, isSecret), isolator.CanKeepSecrets, "have secrets"}, // OCI runtimes write them to disk
		{secretFiles, isolator.CanKeepSecrets, "have secrets in files"},
		{secretFiles, isolator.CanMountVolumes, "have secrets in files"},
		{len(tokenFiles(s)) > 0, isolator.CanDiscover, "have identity tokens"}, // without this ability, the tokens couldn't be renewed
		{secretChecks, isolator.CanCheckCommands, "have checks with secrets of their own"},
		{revealing != "", isolator.CanMountVolumes, "mount " + revealing + ", which has the agent's own folders in it,"},
		{m.temporary != "" && len(m.RootFS) == 0, isolator.CanKeepFilesPrivate, "do without an image on an agent with private_files"},
		{m.mapped, isolator.CanMapUsers, "have a user namespace"},
		{m.mapped, isolator.CanMountVolumes, "have a user namespace"},
	} {
		if need.asked && !i.can(need.ability) {
			return fmt.Errorf("isolator %q starts this container, which can't %s then", i.Name, need.what)
		}
	}
	return nil
}

// revealingVolume returns the host path of a volume that would expose one of the agent's own folders, or "".
func (c *Config) revealingVolume(s *containerizer.Spec) string {
	for _, v := range s.LocalVolumes {
		if v.HostPath != "" && slices.ContainsFunc(c.ownFolders(), func(own string) bool { return within(own, v.HostPath) }) {
			return v.HostPath
		}
	}
	return ""
}

func isSecret(v containerizer.Variable) bool { return v.Secret }

// inUse reports whether pid is the first process of any container other than the given one.
func (l *Launcher) inUse(pid int, but *container) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.containers {
		if c != but && c.status().Pid == pid {
			return true
		}
	}
	return false
}

// startCommand starts a created container's command. After an error, the command either isn't running or will be killed by Cleanup.
func (l *Launcher) startCommand(ctx context.Context, c *container) error {
	p, i := c.process, c.runtime
	if i.builtIn {
		// Only the runtime process that created the container can start its command. If that process exits or is replaced during the
		// call, the command may have started anyway, or even ended. So ignore the error, and let waitOnce ask the next runtime process.
		reachable := ctx.Err() == nil && i.down() == nil
		err := p.start(ctx)
		if replaced := errors.Is(ctx.Err(), context.Canceled); reachable && c.ctx.Err() == nil && (replaced || i.down() != nil) {
			return nil
		}
		return err
	}
	note := func(released bool) error {
		c.mu.Lock()
		c.record.Released = released
		c.mu.Unlock()
		return l.save(c)
	}
	if err := note(true); err != nil { // save first: if the plugin doesn't answer, the next agent must assume that the command is running
		return err
	}
	if err := p.start(ctx); err != nil && sdk.CodeOf(err).Final() && !errors.Is(err, errDestroyed) && !errors.Is(err, errClosed) {
		return errors.Join(err, note(false))
	}
	return nil
}

// cleanUpRuntime tells the built-in runtime to clean up a container. Other runtimes are cleaned up along with the isolators.
func (l *Launcher) cleanUpRuntime(c *container) error {
	if i := c.runBy(); i == nil || !i.builtIn || c.record.Debug {
		return nil
	}
	return l.cleanUpOne(l.builtIn, c.forIsolator(l.config.Instance, l.builtIn))
}
