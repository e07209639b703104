package batch

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// NoteIdle stops a workspace once its instance has been idle for the whole timeout. To warn the user, NoteIdle sets the
// instance's IdleStop at least a quarter of the timeout in advance. A timeout of 0 never expires.
func (rs *Runs) NoteIdle(id string, idle, timeout time.Duration) {
	i := rs.cache.Instances[id]
	if i == nil || i.Phase != job.Running {
		return
	}
	notice := timeout / 4
	switch {
	case timeout == 0 || idle < timeout-notice:
		rs.setIdleStop(i, time.Time{})
	case i.IdleStop.IsZero():
		rs.setIdleStop(i, rs.Now.Add(notice))
	case idle >= timeout && !rs.Now.Before(i.IdleStop):
		e := rs.cache.Jobs[i.Job]
		rs.End(e, job.Stopped, "it was idle for "+timeout.String())
		rs.stop(e)
	}
}

func (rs *Runs) setIdleStop(i *job.Instance, at time.Time) {
	if !i.IdleStop.Equal(at) {
		rs.cache.Edit(i)
		i.IdleStop = at
	}
}
