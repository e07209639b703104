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
)

// checkBacklog returns an error if a new container's principal has too many containers that aren't cleaned up. Debug containers are exempt,
// because no plugin cleans up after them.
func (l *Launcher) checkBacklog(c *container) error {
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

// leaveBacklog stops counting a container, for good.
func (l *Launcher) leaveBacklog(c *container) {
	c.mu.Lock()
	c.uncounted = true
	c.mu.Unlock()
	l.updateBacklog(c)
}
