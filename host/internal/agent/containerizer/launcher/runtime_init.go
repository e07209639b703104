//go:build unix

package launcher

import (
	"context"
	"errors"
	"fmt"
	"os"
	goruntime "runtime"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/internal/uncounted"
)

// create starts mezzo-init, which sets everything up and waits.
func (l *initRuntime) create(ctx context.Context, c *container, plan *merged) (held, error) {
	status, err := makeStatus(c.file)
	if err != nil {
		return nil, err
	}
	defer status.Close() //nolint:errcheck // nothing is written through it here
	if c.record.Debug {
		return l.createVisitor(c, plan, status)
	}
	done, err := l.takePlanTurn(ctx, c, plan)
	if err != nil {
		return nil, err
	}
	defer done()
	start, err := plan.initPlan(l.config, c.spec)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(l.addUsers(start, c.spec, plan), l.addImageCheck(start, c, plan)); err != nil {
		return nil, err
	}
	hideControl(start, l.controlFolder())
	hideFolders(start, plan.hiddenFolders(l.config.Privileges, c.spec.Sandbox))
	hideSockets(start, plan.hiddenSockets(c.spec.Sandbox))
	protectCgroups(start, uncounted.Hierarchy)
	if err := l.addHooks(start, c, plan); err != nil {
		return nil, err
	}
	start.Streams = streamsOf(&c.spec)
	if !c.spec.Idle {
		start.Rotation = l.config.Rotation
	}
	if err := l.addNesting(start, c, plan); err != nil {
		return nil, err
	}
	if c.record.Guest {
		return l.createGuest(ctx, c, plan, start, status)
	}
	p, socket, err := l.startControlled(c, plan, status, plan.cloneFlags(l.config.Namespaces), start)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	c.record.Control = true
	c.mu.Unlock()
	c.adopt(p, p.pid, p.start)
	return &heldInit{runtime: l, c: c, socket: socket, waitsToExit: start.OwnProcesses()}, nil
}

// startControlled starts a mezzo-init that has a control socket. It returns the process and our end of the start socket.
// flags are those of new namespaces. If start is nil, the caller sends it later.
func (l *initRuntime) startControlled(c *container, plan *merged, status *os.File, flags uintptr, start *initproto.Plan) (*controlled, *os.File, error) {
	control, err := l.listenControl(c)
	if err != nil {
		return nil, nil, err
	}
	defer control.Close() //nolint:errcheck // nothing is written through it here
	i := &initProcess{
		name:   l.config.Instance + "/" + c.id,
		files:  [7]*os.File{l.null, plan.stdout, plan.stderr, nil, status, l.config.Ports, control},
		flags:  flags,
		cgroup: plan.unified,
	}
	if start != nil {
		i.message, i.joinFiles = initproto.AppendPlan(nil, start), start.JoinFiles
	}
	p, socket, err := l.spawnInit(i)
	if err != nil {
		return nil, nil, fmt.Errorf("start mezzo-init: %w", err)
	}
	return &controlled{osProcess: p, launcher: l, c: c}, socket, nil
}

// abandon kills mezzo-init and waits for its end. One that waits for a dead file system may not end before that answers. It never runs
// the command then, so the launch needn't wait for it.
func (h *heldInit) abandon() error {
	l, c := h.runtime, h.c
	if l.ctx.Err() != nil {
		return nil // it ends by itself because its socket is closed
	}
	_ = c.destroy()
	p, ended := c.process, make(chan error, 1)
	go func() { ended <- p.wait(l.ctx) }()
	select {
	case err := <-ended:
		if err != nil {
			return fmt.Errorf("end mezzo-init: %w", err)
		}
		return nil
	case <-time.After(initPatience):
		l.countStuck(c, ended)
		return errors.New("mezzo-init was killed, but hasn't ended; it may be waiting for a file system")
	}
}

func (l *initRuntime) find(c *container) error {
	if c.record.Pid == 0 || c.record.Boot != l.boot {
		return nil
	}
	if c.record.Guest {
		p, err := findEarlierGuest(c)
		if guest := (&guestProcess{launcher: l.Launcher, c: c, command: p}); err == nil && (p != nil || guest.unrecorded()) {
			c.process = guest
		}
		return err
	}
	p, err := findProcess(c.record.Pid, c.record.Start, c.file)
	if err != nil || p == nil {
		return err
	}
	c.process = p
	if c.record.Control {
		c.process = &controlled{osProcess: p, launcher: l, c: c}
	}
	return nil
}

// settled reads the status file. If the agent died while it held mezzo-init, mezzo-init ends within moments, or finds
// that the agent had released the command just before. If the status file was removed and mezzo-init doesn't end, the
// command was released.
func (l *initRuntime) settled(ctx context.Context, c *container) bool {
	own, _ := c.process.(interface{ ended() bool })
	for {
		status, exists := readStatus(c.file)
		if own == nil || status.Released || own.ended() || exists && c.record.Guest { // a task may have stopped a guest
			return status.Released
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			if !exists {
				l.log(c).Warn("the status file is gone, so the container's exit status will be unknown", "file", c.file)
			}
			return !exists
		}
	}
}

func (l *initRuntime) exit(c *container) containerizer.Exited {
	s, _ := readStatus(c.file)
	// If mezzo-init ended while the agent was down, another process may have the ID by now. On Linux, the command has died with mezzo-init.
	// Elsewhere it keeps running, so we take the risk. That's not needed after a reboot, or for a session, whose processes end with its parent container.
	stale := c.process == nil && (goruntime.GOOS == "linux" || c.record.Boot != l.boot || c.record.Debug)
	if !s.Exited && !s.Reaped && s.Pid > 0 && c.plain && !stale {
		killGroup(s.Pid) // mezzo-init was killed before it could do that
	}
	switch {
	case s.Exited:
		return containerizer.Exited{ID: c.id, WaitStatus: s.WaitStatus, Known: true}
	case c.wasDestroyed(), s.Killed, c.record.Guest && s.Released && !s.Newer:
		// mezzo-init was killed, so it left no status for the next agent.
		if err := appendExit(c.file, uint32(killedStatus)); err != nil {
			l.log(c).Warn("could not record the exit status of a destroyed container", "error", err)
		}
		return containerizer.Exited{ID: c.id, WaitStatus: killedStatus, Known: true}
	default:
		if s.Newer {
			l.log(c).Warn("a newer release recorded how the container ended, and this one can't read it", "file", c.file)
		}
		return containerizer.Exited{ID: c.id}
	}
}

func (l *initRuntime) forget(c *container) error {
	return l.removeFiles(c.id, c.file)
}

// removeFiles removes everything that the runtime folder has about a container. The status file goes last, because it's what the
// next agent looks for if this one is killed here.
func (l *Launcher) removeFiles(id, status string) error {
	if err := errors.Join(l.removeControl(id), l.removeBundle(id)); err != nil {
		return err
	}
	return removeStatus(status)
}

// appendExit records how a container ended, in place of a mezzo-init that was killed.
func appendExit(name string, status uint32) error {
	// It may have been killed before it recorded that the command was released.
	records := initproto.AppendRecord(nil, initproto.Released, 0)
	return appendStatus(name, initproto.AppendRecord(records, initproto.Exited, status))
}

// killOrphan kills a container without a checkpoint. finish waits for its end, and removes its files.
func (l *initRuntime) killOrphan(id string) (finish func(context.Context) error, err error) {
	processes, err := findNamed(l.config.Instance + "/" + id)
	if err != nil {
		return nil, fmt.Errorf("look for processes of container %q: %w", id, err)
	}
	for _, p := range processes {
		if err := killAll(p, l.statusFile(id), !l.config.Namespaces); err != nil {
			return nil, fmt.Errorf("destroy container %q: %w", id, err)
		}
	}
	return func(ctx context.Context) error {
		for _, p := range processes {
			err := awaitEnd(ctx, p)
			if p.close(); err != nil {
				return fmt.Errorf("destroy container %q: %w", id, err)
			}
		}
		return l.removeFiles(id, l.statusFile(id))
	}, nil
}
