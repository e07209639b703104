package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
)

// The agent charges a principal for a container only until it dismisses the container. The clean-up can take much longer: a plugin may be
// down, or keep failing. So the launcher counts the container from then on, and refuses the principal's launches while its backlog is full.

const (
	// maxBacklog limits the memory for a principal's dismissed containers that aren't cleaned up, in bytes. That's about 1,400 ordinary
	// containers. A broken volume driver reaches maxUnreleased first, so it stops only the tasks that have volumes.
	maxBacklog = 48 << 20
	// backlogOverhead estimates the memory for such a container besides its record: mostly goroutines, and a call to a plugin.
	backlogOverhead = 32 << 10
	// maxStuck limits a principal's failed launches whose processes can't end. Each takes about 1 MB that no task is charged for.
	maxStuck = 32
)

// checkBacklog returns an error if a new container's principal has too many containers that aren't cleaned up. Only stuck processes keep
// debug containers from starting, because no plugin cleans up after those.
func (l *Launcher) checkBacklog(c *container) error {
	if n := l.stuck.total(c.record.tenant()); n >= maxStuck {
		return fmt.Errorf("%w: %d of this principal's failed launches are still waiting for a file system or a locked folder; "+
			"try again later, or use another agent", containerizer.ErrTooMany, n)
	}
	if c.record.Debug || l.backlog.total(c.record.tenant()) < maxBacklog {
		return nil
	}
	return fmt.Errorf("%w: the agent is still cleaning up after this principal's tasks; try again later, or use another agent", containerizer.ErrTooMany)
}

// updateBacklog adds a container to its principal's backlog, or removes it. Call it after dismissed or uncounted has changed.
func (l *Launcher) updateBacklog(c *container) {
	c.mu.Lock()
	defer c.mu.Unlock()
	size := 0
	if c.dismissed && !c.uncounted {
		size = backlogOverhead
		for kept := c; kept != nil; kept = kept.parent { // it keeps its ancestors in memory
			size += int(kept.recordSize.Load())
		}
	}
	l.backlog.set(c, size)
}

// countStuck takes over the first process of a failed launch, which was killed but hasn't ended. It counts until ended has a value. A task can
// keep such a process waiting for a folder, and could otherwise leave any number of them behind.
func (l *Launcher) countStuck(c *container, ended <-chan error) {
	c.mu.Lock()
	p := c.process
	c.process = nil
	c.mu.Unlock()
	l.stuck.set(c, 1)
	go func() {
		<-ended
		p.close()
		l.stuck.set(c, 0)
	}()
}

// leaveBacklog stops counting a container, for good.
func (l *Launcher) leaveBacklog(c *container) {
	c.mu.Lock()
	c.uncounted = true
	c.mu.Unlock()
	l.updateBacklog(c)
}
