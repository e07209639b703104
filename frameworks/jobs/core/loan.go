package core

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// mayBorrow reports whether a job can use borrowed offers. It stays true for the whole run, because each change costs a call to the master.
func mayBorrow(e *cache.Entry) bool {
	return e.Spec().Preemptible && e.LastRun().Phase == job.Running
}

// noteTakeBack dismisses an instance that the master is killing to reclaim borrowed resources. The instance counts as
// neither failed nor succeeded, because it may exit with 0 after a checkpoint. Reconciliation doesn't say why a task was
// killed, so in that case any kill of a borrowing instance counts as preemption, unless the scheduler requested the kill.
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
