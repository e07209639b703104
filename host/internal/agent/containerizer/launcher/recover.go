package launcher

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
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
		_ = l.chargeRecord(c, len(point.Record), false) // can't fail
		found = append(found, c)
	}
	l.mu.Lock()
	for _, c := range found {
		l.containers[c.id] = c
		l.volumes.hold(c.id, c.record.tenant(), c.record.Volumes)
		l.holdImages(c)
	}
	l.rebuildTrees(found)
	l.mu.Unlock()
	for _, c := range found {
		l.backings.note(c, c.record.Backing)
	}
	if err := l.destroyOrphans(ctx); err != nil {
		return nil, err
	}
	recovered := l.resumeAll(ctx, found)
	for _, s := range l.stages() {
		if s.recover != nil {
			s.recover()
		}
	}
	return recovered, nil
}

// checkConfigured returns an error if the configuration lacks a plugin that containers still need.
func (l *Launcher) checkConfigured(checkpoints []containerizer.Checkpoint, records []record) error {
	missing := map[string][]string{} // containers by isolator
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

// restore returns the container of a checkpoint, with its process if that may still run.
func (l *Launcher) restore(id string, r record) (_ *container, err error) {
	c := l.newContainer(id, r)
	if c.runtime, err = l.runtimeOf(r.Launcher); err != nil {
		return nil, err
	}
	return c, c.runtime.find(c)
}

// settlePatience is how long containers that were being launched may take to notice that the agent is gone. Those that take longer are
// killed. It's short and shared by all of them, because everybody waits for the agent, and a task can make its own setup take minutes.
const settlePatience = 500 * time.Millisecond

// resumeAll resumes containers, and returns their states.
func (l *Launcher) resumeAll(ctx context.Context, found []*container) []containerizer.Recovered {
	ctx, stop := context.WithTimeout(ctx, settlePatience)
	defer stop()
	recovered := make([]containerizer.Recovered, 0, len(found))
	for _, c := range found {
		recovered = append(recovered, l.resume(ctx, c))
	}
	return recovered
}

// resume finds out the state of a container and continues from there in the background. It stops waiting when ctx ends.
func (l *Launcher) resume(ctx context.Context, c *container) containerizer.Recovered {
	released := c.runtime.settled(ctx, c)
	if c.process != nil && !released {
		// A process records the release before it runs the command, and it takes no further step once it's killed. So the next answer is
		// final, even if the process gets too little CPU time to end soon.
		c.kill()
		released = c.runtime.settled(ctx, c)
	}
	r := containerizer.Recovered{ID: c.id, Networks: c.record.Networks, NetClass: c.record.NetClass, ImageCheck: c.record.ImageCheck}
	switch {
	case released && c.process != nil:
		c.begin()
		close(c.launched)
		l.watch(c, l.isolatorsOf(c))
		r.State, r.Pid = containerizer.Running, c.process.number()
		if s, _ := readStatus(c.file); s.Killed { // it was destroyed, but the previous agent died before killing it
			c.kill()
		}
		l.spawn(func() { l.follow(c) })
	case released:
		exited := c.runtime.exit(c)
		r.State, r.WaitStatus, r.Known = containerizer.Ended, exited.WaitStatus, exited.Known
		c.end() // the agent may dismiss it as soon as Recover returns
		l.watch(c, l.isolatorsOf(c))
		l.spawn(func() { l.ended(c) })
	default:
		l.failUnstarted(c)
	}
	if r.State != containerizer.Running { // after a reboot, the agent dismisses thousands at once, before any can be cleaned up
		l.leaveBacklog(c)
	}
	return r
}

// failUnstarted ends a recovered container whose command never ran. The clean-up waits for its killed process, if it has one.
func (l *Launcher) failUnstarted(c *container) {
	c.mu.Lock()
	killed := c.process
	c.process, c.failure = nil, errUnstarted
	c.mu.Unlock()
	c.end()
	l.spawn(func() {
		if killed != nil {
			_ = awaitEnd(l.ctx, killed) // if it's still there, the clean-up fails and is repeated
			killed.close()
		}
		l.fail(c, errUnstarted)
	})
}

var errUnstarted = errors.New("the agent ended while it was being launched")

// endProcess kills a process and waits for its end.
func endProcess(ctx context.Context, p process) error {
	if err := p.signal(syscall.SIGKILL); err != nil {
		return err
	}
	return awaitEnd(ctx, p)
}

// awaitEnd waits for the end of a killed process.
func awaitEnd(ctx context.Context, p process) error {
	ctx, stop := context.WithTimeout(ctx, killPatience)
	defer stop()
	return p.wait(ctx)
}

// killPatience is how long a killed process may take to end.
const killPatience = 30 * time.Second

// destroyOrphans ends containers that have a status file but no checkpoint.
func (l *Launcher) destroyOrphans(ctx context.Context) error {
	entries, err := os.ReadDir(l.folder)
	if err != nil {
		return fmt.Errorf("look for containers without a checkpoint: %w", err)
	}
	var killed []func(context.Context) error
	for _, e := range entries {
		id := e.Name()
		if l.find(id) != nil {
			continue
		}
		l.config.Logger.Warn("destroying a container that has no checkpoint", "container", id)
		finish, err := l.own.killOrphan(id)
		if err != nil {
			return err
		}
		killed = append(killed, finish)
	}
	for _, finish := range killed { // only now, because one can keep another from exiting
		if err := finish(ctx); err != nil {
			return err
		}
	}
	return nil
}
