package sim

import (
	"maps"
	"slices"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
)

type containerState uint8

const (
	containerLaunching containerState = iota
	containerRunning
	// containerEnded has ended or will never start. It may not be cleaned up yet.
	containerEnded
)

// container is a container as the kernel sees it.
type container struct {
	m     *machine
	id    string
	spec  containerizer.Spec
	state containerState
	pid   int
	// executor is nil unless a custom executor runs in it.
	executor *executor
	// started is set once the command has started.
	started bool
	// status is the wait status. known reports whether it is available.
	status int
	known  bool
	// limits are limits that the container reached while there was no agent.
	limits []containerizer.Limitation
	// watcher is the agent process that gets the container's events, or nil while there is none.
	watcher *process
	// probing has, for each check, the agent process that waits for its result.
	probing [2]*process
	// hurry ends a Resize's wait for volumes. It's nil if no Resize is waiting.
	hurry func()
	// destroyed is set once the agent has asked to destroy the container. A stubborn one ignores SIGTERM, and
	// an undead one ignores all signals.
	destroyed, stubborn, undead bool
}

// recoverContainers returns the containers for which there is a checkpoint, for a new agent process. From now
// on, this process gets their events.
func (m *machine) recoverContainers(p *process, checkpoints map[string][]byte) []containerizer.Recovered {
	var out []containerizer.Recovered
	for _, id := range slices.Sorted(maps.Keys(checkpoints)) {
		c := m.container(id)
		if c == nil {
			// The machine was rebooted, so nothing is running, and nobody knows how it ended.
			c = &container{m: m, id: id, state: containerEnded, started: m.w.chance(0.5)}
			m.containers = append(m.containers, c)
		}
		if c.state == containerLaunching {
			c.state = containerEnded // its init waits on a pipe that the old agent has closed
		}
		c.watcher = p
		r := containerizer.Recovered{ID: id}
		switch {
		case c.state == containerRunning:
			r.State, r.Pid = containerizer.Running, c.pid
		case c.started:
			r.State, r.WaitStatus, r.Known = containerizer.Ended, c.status, c.known
			c.tellEnd(0)
		default:
			c.tell(0, containerizer.Failed{ID: id, Message: "the agent ended while it was being launched"})
			c.clean()
		}
		out = append(out, r)
	}
	return out
}

// launch starts a container.
func (p *process) launch(spec containerizer.Spec) {
	m := p.m
	m.disk.append([]record.Op{{Key: record.CheckpointKey(spec.ID), Value: []byte{1}}})
	c := &container{m: m, id: spec.ID, spec: spec, watcher: p, stubborn: m.w.chance(0.2), undead: m.w.chance(0.05)}
	m.checkVolumes(spec)
	m.containers = append(m.containers, c)
	m.w.ledger.containerLaunched(m, c)
	takes := m.w.between(time.Millisecond, 30*time.Millisecond)
	if m.w.chance(0.1) {
		takes = m.w.between(100*time.Millisecond, 3*time.Second)
	}
	fails := m.w.chance(0.07)
	m.w.after(takes, func() {
		switch {
		case c.state != containerLaunching || c.watcher != p:
		case fails:
			c.state = containerEnded
			c.tell(0, containerizer.Failed{ID: c.id, Message: "fetch http://10.9.9.9/x: connection refused"})
			c.clean()
		default:
			c.run()
		}
	})
}

// run starts the command.
func (c *container) run() {
	w := c.m.w
	c.m.nextPid++
	c.state, c.started, c.pid = containerRunning, true, c.m.nextPid
	c.tell(0, containerizer.Started{ID: c.id, Pid: c.pid})
	if c.spec.Task == "" {
		c.runExecutor()
		return
	}
	runs := w.between(50*time.Millisecond, 3*time.Second)
	switch {
	case w.plan.saturated: // shares can only change if tasks end
		runs += 2 * time.Second
	case w.ledger.isService(c.spec.Framework, c.spec.Task), w.chance(0.25):
		return // a service
	case w.chance(0.15):
		runs = w.between(0, 2*time.Millisecond) // for example, because the command doesn't exist
	case w.chance(0.3):
		runs = w.between(3*time.Second, 40*time.Second)
	}
	status, known := 0, true
	switch {
	case w.chance(0.15):
		status = (1 + w.rng.IntN(127)) << 8
	case w.chance(0.05):
		status = int(syscall.SIGSEGV)
	case w.chance(0.04):
		known = false // somebody killed its init
	}
	memory := w.chance(0.08)
	w.after(runs, func() {
		if memory && c.state == containerRunning {
			c.limited()
			status, known = int(syscall.SIGKILL), true
		}
		c.end(status, known)
	})
}

// limited reports that the container has run out of memory.
func (c *container) limited() {
	l := containerizer.Limitation{
		Isolator: "cgroups", Resource: "mem", Amount: c.spec.Resources.Amount("mem"), Message: "out of memory",
	}
	if c.watcher == nil {
		c.limits = append(c.limits, l)
		return
	}
	c.tell(0, containerizer.Limited{ID: c.id, Limitation: l})
}

// end ends a running container.
func (c *container) end(status int, known bool) {
	if c.state != containerRunning {
		return
	}
	c.state, c.status, c.known = containerEnded, status, known
	c.endNested()
	c.tellEnd(c.m.w.between(0, 2*time.Millisecond))
}

// tellEnd tells the agent how the container ended. If there is no agent, the next one finds out.
func (c *container) tellEnd(in time.Duration) {
	if c.watcher == nil {
		return
	}
	for _, l := range c.limits {
		c.tell(in, containerizer.Limited{ID: c.id, Limitation: l})
	}
	c.tell(in, containerizer.Exited{ID: c.id, WaitStatus: c.status, Known: c.known})
	c.clean()
}

// clean cleans up the container, which sometimes takes long.
func (c *container) clean() {
	w, p := c.m.w, c.watcher
	takes := w.between(3*time.Millisecond, 20*time.Millisecond)
	if w.chance(0.03) {
		takes = w.between(500*time.Millisecond, 15*time.Second)
	}
	w.after(takes, func() {
		if p == nil || c.watcher != p || p.dead {
			return
		}
		p.m.disk.append([]record.Op{{Key: record.CheckpointKey(c.id)}})
		p.post(agent.ContainerEvent{Event: containerizer.Cleaned{ID: c.id}})
		c.vanish()
		c.m.containers = slices.DeleteFunc(c.m.containers, func(x *container) bool { return x == c })
	})
}

// tell sends an event to the agent.
func (c *container) tell(in time.Duration, ev containerizer.Event) {
	p := c.watcher
	c.m.w.after(in, func() {
		if p != nil && c.watcher == p {
			p.post(agent.ContainerEvent{Event: ev})
		}
	})
}

// unwatch stops sending events to an agent process that has ended.
func (c *container) unwatch(p *process) {
	if c.watcher == p {
		c.watcher, c.hurry = nil, nil
	}
}

// vanish removes the container, because its machine was rebooted or it has been cleaned up.
func (c *container) vanish() {
	c.state, c.watcher = containerEnded, nil
	if c.executor != nil {
		c.endNested()
	}
}

// signal delivers a signal. Some containers ignore it.
func (c *container) signal(s syscall.Signal) {
	if s == syscall.SIGTERM && c.stubborn || c.undead {
		return
	}
	c.m.w.after(c.m.w.between(0, 10*time.Millisecond), func() { c.end(int(s), true) })
}

// destroy kills the container.
func (c *container) destroy() {
	c.destroyed = true
	w := c.m.w
	switch c.state {
	case containerLaunching:
		c.state = containerEnded
		c.tell(w.between(0, 10*time.Millisecond), containerizer.Failed{
			ID: c.id, Reason: containerizer.Destroyed, Message: "it was destroyed",
		})
		w.after(11*time.Millisecond, c.clean)
	case containerRunning:
		w.after(w.between(0, 50*time.Millisecond), func() { c.end(int(syscall.SIGKILL), true) })
	case containerEnded:
	}
}

// live reports whether the container uses resources.
func (c *container) live() bool { return c.state != containerEnded }
