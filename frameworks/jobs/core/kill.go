package core

import (
	"cmp"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// noteKill notes why an instance is killed, if the status of one of its tasks says so. The first reason counts.
func (c *Core) noteKill(s *mesos.TaskStatus) {
	reason := killReason(s)
	if reason == "" {
		return
	}
	i, _ := c.containerOf(s.GetTaskId().GetValue())
	if i = cmp.Or(i, c.cache.Instances[s.GetTaskId().GetValue()]); i != nil && i.Killed == "" && !i.Dismissed {
		c.cache.Edit(i)
		i.Killed = reason
	}
}

func killReason(s *mesos.TaskStatus) job.KillReason {
	switch reason := s.GetReason(); {
	case reason == mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY:
		return job.OutOfMemory
	case reason == mesos.TaskStatus_REASON_CONTAINER_LIMITATION_DISK:
		return job.OutOfDisk
	case reason == mesos.TaskStatus_REASON_CONTAINER_PREEMPTED:
		return job.Preempted
	case s.GetState() == mesos.TaskState_TASK_KILLED && s.Healthy != nil && !s.GetHealthy():
		return job.Unhealthy
	}
	return ""
}
