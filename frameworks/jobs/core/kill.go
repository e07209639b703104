package core

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// noteKill records why an instance was killed, if a task status gives a reason. It keeps the first reason.
func (c *Core) noteKill(s *mesos.TaskStatus) {
	reason := killReason(s)
	if reason == "" {
		return
	}
	i, _ := c.containerOf(s.GetTaskId().GetValue())
	i = cmp.Or(i, c.cache.Instances[s.GetTaskId().GetValue()])
	if i == nil || i.Killed != "" || i.Dismissed && reason != job.GPUFailed { // still record a failed GPU: it may be why a gang was dismissed
		return
	}
	c.cache.Edit(i)
	i.Killed = reason
	if reason == job.GPUFailed {
		c.excuseGPUFailure(i, s.GetMessage())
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
	case reason == mesos.TaskStatus_REASON_CONTAINER_LIMITATION && s.GetSource() == mesos.TaskStatus_SOURCE_AGENT &&
		strings.HasPrefix(s.GetMessage(), gpupart.GPUFailed): // an executor can't fake this, because it can't use SOURCE_AGENT
		return job.GPUFailed
	case s.GetState() == mesos.TaskState_TASK_KILLED && s.Healthy != nil && !s.GetHealthy():
		return job.Unhealthy
	}
	return ""
}

// maxGPUFailures is how many GPU failures per day a job may have without using up retries. The limit exists because a
// program can itself crash a GPU, and with unlimited replacements it would crash one GPU after another.
const maxGPUFailures = 3

// excuseGPUFailure dismisses an instance whose GPU has failed, so that replacing it doesn't use up a retry. All of a
// machine's GPUs can fail together, so instances that ran at the same time count only once toward maxGPUFailures.
func (c *Core) excuseGPUFailure(i *job.Instance, message string) {
	c.Fleet.Refuse(i.Agent, "one of its GPUs has just failed") // offers that are already in flight still include that GPU
	e := c.cache.Jobs[i.Job]
	e.GPUFailures = slices.DeleteFunc(e.GPUFailures, func(at time.Time) bool { return c.Now.Sub(at) >= 24*time.Hour })
	if !slices.ContainsFunc(e.GPUFailures, i.Launched.Before) {
		if len(e.GPUFailures) >= maxGPUFailures {
			return
		}
		e.GPUFailures = append(e.GPUFailures, c.Now)
	}
	i.Dismissed, i.Message = true, job.Shorten(message)
}
