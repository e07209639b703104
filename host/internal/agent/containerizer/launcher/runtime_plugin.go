package launcher

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// pluginRuntime runs containers through an isolator that starts them.
type pluginRuntime struct {
	launcher *Launcher
	isolator *isolatorState
}

// create asks the plugin to make the container. If that fails, the isolator's Cleanup removes what there is.
func (r *pluginRuntime) create(ctx context.Context, c *container, plan *merged) (held, error) {
	if what := r.launcher.config.onlyForInit(&c.spec); what != "" {
		return nil, fmt.Errorf("isolator %q starts this container, which can't %s then", r.isolator.Name, what)
	}
	config := r.launcher.config
	spec := plan.isolatorSpec(c, r.known(c))
	spec.Env = plan.environment(config.Agent, c.spec)
	if plan.owner == nil {
		spec.User = ""
	}
	request := isolator.LaunchRequest{Spec: spec, Plan: plan.forLauncher(c.spec)}
	var err error
	if request.Confinement, err = r.launcher.confinement(c.spec, plan); err != nil {
		return nil, err
	}
	probes, err := commandProbes(c.spec.Probes)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.record.Launcher, c.record.Probes = r.isolator.Name, probes
	c.mu.Unlock()
	c.wait("isolator " + r.isolator.Name)
	pid := 0
	err = r.isolator.call(ctx, func(ctx context.Context) (err error) {
		pid, err = r.isolator.Launcher.Launch(ctx, request)
		return err
	})
	if err != nil {
		return nil, r.isolator.named(fmt.Errorf("launch: %w", err))
	}
	var start uint64
	if pid != 0 {
		if start, err = startTime(pid); err != nil || r.launcher.inUse(pid, c) {
			return nil, r.isolator.Launcher.Bug("it says that the first process of container %s is %d, which doesn't exist or belongs to another container", c.id, pid)
		}
	}
	if err := r.checkProbes(&c.spec, plan, pid); err != nil {
		return nil, err
	}
	if err := r.launcher.holdPorts(pid, start); err != nil {
		return nil, err
	}
	p := r.newProcess(c, pid, start)
	c.adopt(p, pid, start)
	return &heldPlugin{r, c, p}, nil
}

// onlyForInit names a feature that the task asks for and that needs mezzo-init, or returns "". On Linux, secrets are one,
// because runtimes write the environment to disk.
func (c *Config) onlyForInit(s *containerizer.Spec) string {
	switch {
	case s.Idle, s.Parent != "":
		return "be a task group or a nested container"
	case !onWindows && (s.Stdin || s.Terminal != nil):
		return "have a terminal or take input"
	case s.Linux.Privileged:
		return "be privileged"
	case !onWindows && slices.ContainsFunc(s.Probes, runsCommand):
		return "have checks of type COMMAND"
	case s.Linux.SharePID:
		return "share the agent's PID namespace"
	case s.Image != nil && s.Image.ReadOnly:
		return "have a read-only root filesystem"
	case !onWindows && slices.ContainsFunc(s.Command.Environment, isSecret):
		return "have secrets"
	case slices.ContainsFunc(s.LocalVolumes, func(v containerizer.LocalVolume) bool { return v.Secret != nil }):
		return "have secrets in files"
	case slices.ContainsFunc(s.Probes, func(p containerizer.Probe) bool { return slices.ContainsFunc(p.Command.Environment, isSecret) }):
		return "have checks with secrets of their own"
	}
	for _, own := range c.ownFolders() {
		for _, v := range s.LocalVolumes {
			if v.HostPath != "" && within(own, v.HostPath) {
				return "mount " + v.HostPath + ", which has the agent's own folders in it,"
			}
		}
	}
	return ""
}

func isSecret(v containerizer.Variable) bool { return v.Secret }

// known returns the container as the isolator knows it.
func (r *pluginRuntime) known(c *container) isolator.Container {
	return c.forIsolator(r.launcher.config.Instance, r.isolator)
}

// inUse reports whether a process belongs to another container.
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

func (r *pluginRuntime) find(c *container) error {
	if c.record.Released && c.record.Exit == nil {
		c.process = r.newProcess(c, c.record.Pid, c.record.Start)
	}
	return nil
}

func (r *pluginRuntime) settled(_ context.Context, c *container) bool { return c.record.Released }

func (r *pluginRuntime) exit(c *container) containerizer.Exited {
	if e := c.record.Exit; e != nil {
		return containerizer.Exited{ID: c.id, WaitStatus: e.WaitStatus, Known: e.Known}
	}
	out := containerizer.Exited{ID: c.id}
	if p, ok := c.process.(*pluginProcess); ok && p.status.Known {
		const codeShift = 8
		out.WaitStatus, out.Known = int(p.status.Code)<<codeShift|p.status.Signal, true
	}
	if !out.Known && c.wasDestroyed() {
		out.WaitStatus, out.Known = killedStatus, true
	}
	c.mu.Lock()
	c.record.Exit = &exit{WaitStatus: out.WaitStatus, Known: out.Known}
	c.mu.Unlock()
	// The isolator is about to forget how the container ended.
	if err := r.launcher.save(c); err != nil {
		r.launcher.log(c).Error("could not record how the container ended", "error", err)
	}
	return out
}

func (r *pluginRuntime) forget(*container) error { return nil }

// heldPlugin is a container that a plugin has made but not started.
type heldPlugin struct {
	runtime *pluginRuntime
	c       *container
	process *pluginProcess
}

func (h *heldPlugin) ready(context.Context) error { return nil }

// release records that the command is released, and then asks the plugin to start it. If the plugin doesn't answer, the
// command may be running, so the next agent must assume that it is.
func (h *heldPlugin) release(ctx context.Context) error {
	if err := h.note(true); err != nil {
		return err
	}
	err := h.process.start(ctx)
	if err != nil && sdk.CodeOf(err).Final() && !errors.Is(err, errDestroyed) && !errors.Is(err, errClosed) {
		return errors.Join(err, h.note(false))
	}
	return nil
}

// note records whether the command is released.
func (h *heldPlugin) note(released bool) error {
	h.c.mu.Lock()
	h.c.record.Released = released
	h.c.mu.Unlock()
	return h.runtime.launcher.save(h.c)
}

// abandon does nothing: the isolator's Cleanup ends the container.
func (h *heldPlugin) abandon() error { return nil }

func (h *heldPlugin) close() {}

// pluginProcess is the first process of a container that a plugin made.
type pluginProcess struct {
	runtime *pluginRuntime
	c       *container
	pid     int // 0 if the process isn't on this machine
	begun   uint64
	status  isolator.ExitStatus // valid when wait has returned nil

	signals chan syscall.Signal // waiting for sendSignals
	closed  chan struct{}
	once    sync.Once     // closes closed
	givenUp chan struct{} // closed if SIGKILL couldn't be delivered

	started bool // only for the container's own goroutine
}

// maxSignals is how many signals can wait for a plugin that is down.
const maxSignals = 64

func (r *pluginRuntime) newProcess(c *container, pid int, begun uint64) *pluginProcess {
	p := &pluginProcess{
		runtime: r, c: c, pid: pid, begun: begun, signals: make(chan syscall.Signal, maxSignals),
		closed: make(chan struct{}), givenUp: make(chan struct{}),
	}
	r.launcher.spawn(p.sendSignals)
	return p
}

func (p *pluginProcess) number() int { return p.pid }

func (p *pluginProcess) close() { p.once.Do(func() { close(p.closed) }) }

// signal queues a signal. Callers hold the container's mu.
func (p *pluginProcess) signal(s syscall.Signal) error {
	for s == syscall.SIGKILL && len(p.signals) > 1 { // drop all but the latest, so that SIGKILL fits and isn't delayed
		select {
		case <-p.signals:
		default:
		}
	}
	select {
	case p.signals <- s:
		return nil
	default:
		return fmt.Errorf("%d signals are already waiting for isolator %q", maxSignals, p.runtime.isolator.Name)
	}
}

// sendSignals sends signals to the plugin, in order, until close is called.
func (p *pluginProcess) sendSignals() {
	ctx, cancel := context.WithCancel(p.runtime.launcher.ctx)
	defer cancel()
	i := p.runtime.isolator
	go func() {
		select {
		case <-p.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-p.signals:
			done := p.runtime.launcher.stopping.takePluginEndTurn(ctx, p.c)
			pause := time.After(pluginSignalPause)
			err := i.call(ctx, func(ctx context.Context) error {
				return i.Launcher.Signal(ctx, isolator.SignalRequest{Container: p.runtime.known(p.c), Signal: int(s)})
			})
			select { // most commands end now, and their exits would otherwise all compete with other tasks at once
			case <-p.c.gone:
			case <-pause:
			}
			if done(); err == nil || ctx.Err() != nil || sdk.CodeOf(err) == sdk.NotFound {
				continue
			}
			if s == syscall.SIGKILL {
				p.runtime.launcher.log(p.c).Error("signal not delivered", "signal", s.String(), "error", i.named(err))
				close(p.givenUp) // Cleanup will end the container
				return
			}
			p.runtime.launcher.complain(p.c, "signal not delivered", slog.String("signal", s.String()), slog.Any("error", i.named(err)))
		}
	}
}

// start asks the plugin to start the command.
func (p *pluginProcess) start(ctx context.Context) error {
	i := p.runtime.isolator
	err := i.call(ctx, func(ctx context.Context) error {
		return i.Launcher.Start(ctx, isolator.StartRequest{Container: p.runtime.known(p.c)})
	})
	if err != nil {
		return i.named(fmt.Errorf("start: %w", err))
	}
	p.started = true
	return nil
}

// wait asks the plugin until it says that the container has ended, and /proc agrees. While the state is unknown, wait
// assumes that the container is running, so that its resources aren't given to others.
func (p *pluginProcess) wait(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := p.onGivenUp(cancel)
	defer stop()
	said := ""
	pause := backoff.Backoff{First: firstBackoff, Last: lastBackoff}
	for {
		err := p.waitOnce(ctx)
		select {
		case <-p.givenUp:
			return nil
		default:
		}
		if err == nil || ctx.Err() != nil {
			return err
		}
		if said != err.Error() {
			said = err.Error()
			p.runtime.launcher.log(p.c).Error("container state unknown; assuming it is running", "error", err)
		}
		_ = pause.Wait(ctx)
	}
}

// onGivenUp calls f if the process is given up before stop is called.
func (p *pluginProcess) onGivenUp(f func()) (stop func()) {
	done := make(chan struct{})
	go func() {
		select {
		case <-p.givenUp:
			f()
		case <-done:
		}
	}()
	return func() { close(done) }
}

func (p *pluginProcess) waitOnce(ctx context.Context) error {
	i := p.runtime.isolator
	if !p.started && !p.c.wasDestroyed() {
		// An earlier agent, or this one, recorded the release but may not have reached the plugin.
		if err := p.start(ctx); err != nil && sdk.CodeOf(err).Final() && ctx.Err() == nil {
			p.runtime.launcher.log(p.c).Error("could not start the command; ending the container", "error", err)
			_ = p.c.destroy()
		}
	}
	var status isolator.ExitStatus
	err := i.call(ctx, func(ctx context.Context) (err error) {
		status, err = i.Launcher.Wait(ctx, isolator.WaitRequest{Container: p.runtime.known(p.c)})
		return err
	})
	if err != nil && sdk.CodeOf(err) != sdk.NotFound {
		return i.named(err)
	}
	if p.lives(ctx) {
		return i.Launcher.Bug("it says that container %s has ended, but its first process %d is running", p.c.id, p.pid)
	}
	p.status = status
	return ctx.Err()
}

// endPatience is how long the first process may still exist after the plugin said that the container has ended.
const endPatience = 2 * time.Second

// lives reports whether the first process still exists after endPatience.
func (p *pluginProcess) lives(ctx context.Context) bool {
	if p.pid == 0 || p.c.record.Boot != p.runtime.launcher.boot {
		return false
	}
	for begun := time.Now(); runs(p.pid, p.begun); time.Sleep(firstBackoff) {
		if time.Since(begun) > endPatience || ctx.Err() != nil {
			return true
		}
	}
	return false
}
