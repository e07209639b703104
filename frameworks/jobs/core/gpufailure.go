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

// A program can itself put a GPU into need of a reset. With unlimited replacements, such a program would break one GPU after another. So a
// job is excused for at most maxGPUFailures failures within gpuFailureWindow.
const (
	maxGPUFailures   = 3
	gpuFailureWindow = 24 * time.Hour
)

// noteGPUFailure dismisses an instance that the agent has ended because its GPU has failed, so that the replacement uses no retry.
func (c *Core) noteGPUFailure(s *mesos.TaskStatus) {
	if !reportsGPUFailure(s) {
		return
	}
	i, _ := c.containerOf(s.GetTaskId().GetValue())
	i = cmp.Or(i, c.cache.Instances[s.GetTaskId().GetValue()])
	if i == nil || i.Killed != "" {
		return
	}
	c.Fleet.Refuse(i.Agent, "one of its GPUs has just failed") // offers that are under way still include that GPU
	c.cache.Edit(i)
	i.Killed = job.GPUFailed
	if c.excuseGPUFailure(i) {
		i.Dismissed, i.Message = true, job.Shorten(s.GetMessage())
	}
}

// reportsGPUFailure reports whether a status comes from the plugin isolator-gpu. An executor can't send a status with the agent's source.
func reportsGPUFailure(s *mesos.TaskStatus) bool {
	return s.GetSource() == mesos.TaskStatus_SOURCE_AGENT && s.GetReason() == mesos.TaskStatus_REASON_CONTAINER_LIMITATION &&
		strings.HasPrefix(s.GetMessage(), gpupart.GPUFailed)
}

// excuseGPUFailure counts a failure of an instance's GPU, unless the job has had too many. Instances that ran at the same time count as
// one failure, because all of a machine's GPUs can fail together.
func (c *Core) excuseGPUFailure(i *job.Instance) (excused bool) {
	e := c.cache.Jobs[i.Job]
	e.GPUFailures = slices.DeleteFunc(e.GPUFailures, func(at time.Time) bool { return c.Now.Sub(at) >= gpuFailureWindow })
	switch {
	case slices.ContainsFunc(e.GPUFailures, i.Launched.Before):
		return true
	case len(e.GPUFailures) >= maxGPUFailures:
		return false
	}
	e.GPUFailures = append(e.GPUFailures, c.Now)
	return true
}
