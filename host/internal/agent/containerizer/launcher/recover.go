package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// Recover finds the containers of an earlier agent; see containerizer.Containerizer.
func (l *Launcher) Recover(ctx context.Context, checkpoints []containerizer.Checkpoint) ([]containerizer.Recovered, error) {
	records := make([]record, len(checkpoints))
	for i, point := range checkpoints {
		var err error
		if records[i], err = parseRecord(point.Record); err != nil {
			return nil, fmt.Errorf("read the checkpoint of container %q: %w", point.ID, err)
		}
	}
	if err := l.checkConfigured(checkpoints, records); err != nil {
		return nil, err
	}
	found := make([]*container, 0, len(checkpoints))
	for i, point := range checkpoints {
		c, err := l.restore(point.ID, records[i])
		if err != nil {
			return nil, fmt.Errorf("recover container %q: %w", point.ID, err)
		}
		_ = l.chargeRecord(c, len(point.Record), false) // can't fail when optional is false
		found = append(found, c)
	}
	l.mu.Lock()
	for _, c := range found {
		l.containers[c.id] = c
		l.volumes.hold(c.id, c.tenant, c.record.Volumes)
	}
	l.rebuildTrees(found)
	l.mu.Unlock()
	states, err := l.recoverRuntime(ctx)
	if err == nil {
		err = l.openImages(ctx)
	}
	if err != nil {
		return nil, err
	}
	recovered := make([]containerizer.Recovered, len(found))
	for i, c := range found {
		recovered[i] = l.resume(c, states[c.id])
	}
	for _, s := range l.stages() {
		if s.recover != nil {
			s.recover()
		}
	}
	return recovered, nil
}

// checkConfigured returns an error if the configuration lacks a plugin that containers still need.
func (l *Launcher) checkConfigured(checkpoints []containerizer.Checkpoint, records []record) error {
	missing := map[string][]string{} // maps each missing isolator to the containers that need it
	for i, r := range records {
		for _, v := range r.Volumes {
			if l.volumes.plugin(v.Plugin) == nil {
				return fmt.Errorf("volume plugin %q is not in the configuration, and container %s uses its volume %q; configure it until that has ended",
					v.Plugin, checkpoints[i].ID, v.Name)
			}
		}
		for name := range r.Handles {
			if !slices.ContainsFunc(l.isolators, func(i *isolatorState) bool { return i.Name == name }) {
				missing[name] = append(missing[name], checkpoints[i].ID)
			}
		}
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		errs = append(errs, fmt.Errorf("isolator %q is not in the configuration but still has containers: %s; keep it there until they have ended",
			name, strings.Join(slices.Sorted(slices.Values(missing[name])), ", ")))
	}
	return errors.Join(errs...)
}

func (l *Launcher) restore(id string, r record) (_ *container, err error) {
	if err := r.handOver(); err != nil {
		return nil, err
	}
	c := l.newContainer(id, r)
	c.runtime, err = l.runtimeOf(r.Launcher)
	return c, err
}

// recoverRuntime returns the states of the built-in runtime's containers, and destroys the containers that have no checkpoint.
// If the runtime is down, no states are returned, and recovery happens in the background once the runtime is back.
func (l *Launcher) recoverRuntime(ctx context.Context) (map[string]*isolator.State, error) {
	i, known := l.builtIn, l.known(l.builtIn)
	ctx, stop := l.withTimeout(ctx)
	defer stop()
	var unknown []isolator.Container
	var all []isolator.State
	err := i.down()
	if err == nil {
		unknown, err = i.Isolator.Recover(ctx, isolator.RecoverRequest{Instance: l.config.Instance, Containers: known})
	}
	if stater, ok := as[isolator.Stater](i, isolator.CanTellState); ok && err == nil {
		all, err = stater.State(ctx, isolator.StateRequest{Containers: known})
	}
	if err != nil && sdk.CodeOf(err).Final() {
		return nil, err
	} else if err != nil {
		l.config.Logger.Error("container runtime is down; no container can start or end until it's back", "error", err)
		l.spawn(func() { l.recoverIsolator(i) })
		return nil, nil //nolint:nilnil // a runtime that is down reports no states
	}
	l.chargeRecovered(i)
	close(i.ready)
	var orphans sync.WaitGroup // destroy orphans in parallel, because one orphan can keep another from exiting
	for _, u := range unknown {
		orphans.Go(func() { l.cleanUnknown(i, []isolator.Container{u}) })
	}
	cleaned := make(chan struct{})
	l.spawn(func() { orphans.Wait(); close(cleaned) })
	select {
	case <-cleaned:
	case <-ctx.Done(): // stop waiting, because the cleanup can't finish if the runtime has gone down
	}
	states := make(map[string]*isolator.State, len(all))
	for n := range all {
		states[known[n].ID] = &all[n]
	}
	return states, nil
}

// recordedState derives a container's state from its checkpoint. It's used when the runtime hasn't reported a state.
// If the command may still be running, recordedState assumes that it is.
func (l *Launcher) recordedState(c *container) *isolator.State {
	r := &c.record
	switch {
	case r.Debug: // a debug container ends when the agent that started it exits
		return &isolator.State{Started: true, Exit: new(isolator.ExitOf(int(syscall.SIGKILL)))}
	case !c.runtime.builtIn:
		return &isolator.State{Started: r.Released}
	case r.Boot != l.boot:
		return &isolator.State{}
	}
	return &isolator.State{Started: r.Pid != 0}
}

// resume continues managing a recovered container in the background. The told argument is the state that the runtime reported, or nil.
func (l *Launcher) resume(c *container, told *isolator.State) containerizer.Recovered {
	r := containerizer.Recovered{ID: c.id, Networks: c.record.Networks, NetClass: c.record.NetClass, ImageCheck: c.record.ImageCheck}
	r.Uncovered, r.ImageDigest = c.record.Uncovered, c.record.ImageDigest
	state := cmp.Or(told, l.recordedState(c))
	if e := c.record.Exit; e != nil {
		status := isolator.ExitOf(e.WaitStatus)
		status.Known, state = e.Known, &isolator.State{Started: true, Exit: &status}
	}
	switch {
	case !state.Started:
		c.mu.Lock()
		c.failure = errUnstarted
		c.mu.Unlock()
		c.end()
		l.spawn(func() { l.fail(c, errUnstarted) })
	case state.Exit != nil:
		exited := l.noteExit(c, *state.Exit)
		r.State, r.WaitStatus, r.Known = containerizer.Ended, exited.WaitStatus, exited.Known
		c.end() // do this now, because the agent may dismiss the container as soon as Recover returns
		l.watch(c, l.isolatorsOf(c))
		l.spawn(func() { l.ended(c, exited) })
	default:
		p := l.newProcess(c.runtime, c, c.record.Pid, c.record.Start)
		p.started = told != nil
		c.adopt(p)
		c.begin()
		close(c.launched)
		l.watch(c, l.isolatorsOf(c))
		if r.State, r.Pid = containerizer.Running, p.pid; c.recorded().Killed { // the previous agent died before it could kill the container
			c.kill()
		}
		l.spawn(func() { l.follow(c) })
	}
	return r
}

var errUnstarted = errors.New("the agent ended while it was being launched")
