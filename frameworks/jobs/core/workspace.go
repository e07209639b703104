package core

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// NoteIdle records for how long a workspace's instance is known to have been idle. It announces the stop when a quarter of the
// timeout is left, and stops the workspace once the timeout and that notice have both run out. A timeout of 0 means never.
func (c *Core) NoteIdle(id string, idle, timeout time.Duration) {
	i := c.cache.Instances[id]
	if i == nil || i.Phase != job.Running {
		return
	}
	notice := timeout / 4
	switch {
	case timeout == 0 || idle < timeout-notice:
		c.setIdleStop(i, time.Time{})
	case i.IdleStop.IsZero():
		c.setIdleStop(i, c.Now.Add(notice))
	case idle >= timeout && !c.Now.Before(i.IdleStop):
		e := c.cache.Jobs[i.Job]
		c.runs.End(e, job.Stopped, "it was idle for "+timeout.String())
		c.stop(e, false, c.NewID())
	}
}

func (c *Core) setIdleStop(i *job.Instance, at time.Time) {
	if !i.IdleStop.Equal(at) {
		c.cache.Edit(i)
		i.IdleStop = at
	}
}
