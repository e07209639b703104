package launcher

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// maxStuck limits a principal's failed launches whose processes can't end. Each takes about 1 MB that no task is charged for.
const maxStuck = 32

// checkStuck returns an error if a new container's principal has too many stuck processes. Unlike the budget, this stops sessions, too.
func (l *Launcher) checkStuck(c *container) error {
	if n := l.stuck.total(c.record.tenant()); n >= maxStuck {
		return fmt.Errorf("%w: %d of this principal's failed launches are still waiting for a file system or a locked folder; "+
			"try again later, or use another agent", containerizer.ErrTooMany, n)
	}
	return nil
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
		<-ended //nolint:errcheck // after an error, nothing could tell when it ends
		p.close()
		l.stuck.set(c, 0)
	}()
}
