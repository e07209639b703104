package core

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// mayBorrow reports whether a job can use borrowed offers. Each change costs a call to the master, so it's true for the whole run.
func mayBorrow(e *cache.Entry) bool {
	return e.Spec().Preemptible && e.LastRun().Phase == job.Running
}

// noteTakeBack dismisses an instance that the master is killing to reclaim borrowed resources. Its end is neither a
// failure nor a success: it may have exited with 0 after a checkpoint. A status from reconciliation lacks the reason
// for a kill, so for such a status, any kill of a borrower counts unless the scheduler started it.
func (c *Core) noteTakeBack(s *mesos.TaskStatus) {
	reason, state := s.GetReason(), s.GetState()
	preempted := reason == mesos.TaskStatus_REASON_CONTAINER_PREEMPTED
	if !preempted && (reason != mesos.TaskStatus_REASON_RECONCILIATION || state != mesos.TaskState_TASK_KILLED && state != mesos.TaskState_TASK_KILLING) {
		return
	}
	i, _ := c.containerOf(s.GetTaskId().GetValue())
	if i == nil {
		i = c.cache.Instances[s.GetTaskId().GetValue()]
	}
	if i == nil || i.Dismissed {
		return
	}
	if preempted && (i.Borrowed || c.cache.Jobs[i.Job].VersionOf(i).Spec.Preemptible) || i.Borrowed && job.Live(i) {
		c.cache.Edit(i)
		i.Dismissed, i.Message = true, queue.TakenBack
		c.cache.Enter(i, job.Killing)
	}
}
