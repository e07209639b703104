package core

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// mayBorrow reports whether a job can use borrowed offers. It stays true for a whole run, even while the job needs no
// offers, because turning borrowing on or off takes a call to the master.
func mayBorrow(e *cache.Entry) bool {
	return e.Spec().Preemptible && e.LastRun().Phase == job.Running
}

// noteTakeBack marks an instance as Dismissed if the master is killing it to reclaim borrowed resources. Its exit then counts as
// neither a success nor a failure, because it may save a checkpoint and exit with 0. A status from reconciliation doesn't say why a
// task was killed, so noteTakeBack assumes preemption if the instance was borrowing and the scheduler didn't ask for the kill.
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
