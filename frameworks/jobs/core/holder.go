package core

import (
	"cmp"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/gpupart"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// assignGPU gives a new instance a fraction of a shared GPU, if needed. If no shared GPU has room, it first launches a new holder task.
func assignGPU(i *job.Instance, v *job.Version, at *placement.Candidate) {
	i.GPU = at.Room.PartFor(at.Need, i.ID)
	if at.Room.NeedsHolder(at.Need) {
		i.GPU.Borrowed = at.Borrow(&fleet.Need{Amounts: fleet.HolderAmounts()})
		holder, version := job.HolderOf(i, v)
		at.Launches = append(at.Launches, placement.Launch{Instance: holder, Version: version, HasPort53: at.Agent.HasPort53})
	}
	at.Room.TakePart(i.GPU)
}

// noteHolders updates the shared GPUs from a task's status. It returns true if the caller shouldn't process the status any further.
func (c *Core) noteHolders(s *mesos.TaskStatus) (done bool) {
	holders, id, phase := &c.Fleet.Holders, s.GetTaskId().GetValue(), phaseOf(s)
	i := c.cache.Instances[id]
	pod, _ := c.containerOf(id)
	stranger := i == nil && pod == nil && !job.IsHolder(id) && phase.Active() && phase != job.Unreachable
	if settled := holders.SetUnaccounted(id, s.GetAgentId().GetValue(), stranger); settled && len(holders.ByID) > 0 {
		c.Out.Revive = true
	}
	// When a GPU's holder task ends, the agent usually reports the GPU's instances first. End them without waiting for the holder's status.
	if i != nil && holders.ByID[i.GPU.Holder] != nil && strings.Contains(s.GetMessage(), gpupart.HolderGone) {
		c.cache.DismissParts(holders.ByID[i.GPU.Holder], gpupart.HolderGone)
	}
	if h := holders.ByID[id]; h != nil {
		c.updateHolder(h, s)
		return true
	}
	// Reconciliation doesn't say why an instance failed. Postpone the failure until we know whether its GPU's holder has ended, too.
	if i != nil && phase == job.Failed && s.GetReason() == mesos.TaskStatus_REASON_RECONCILIATION && holders.IsUnaccounted(i.GPU.Holder) {
		c.failedParts[i.GPU.Holder] = append(c.failedParts[i.GPU.Holder], s)
		return true
	}
	return false
}

func (c *Core) updateHolder(h *fleet.Holder, s *mesos.TaskStatus) {
	phase, cause := phaseOf(s), cmp.Or(s.GetMessage(), s.GetState().String())
	notLaunched := s.GetState() == mesos.TaskState_TASK_ERROR || s.GetReason() == mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED
	switch {
	case phase.Active() && phase != job.Killing:
	case phase == job.Failed && notLaunched:
		c.cache.FailParts(h, job.Shorten("the task that would hold the shared GPU couldn't start: "+cause))
	case s.GetReason() == mesos.TaskStatus_REASON_CONTAINER_PREEMPTED:
		c.cache.DismissParts(h, queue.TakenBack)
	default:
		c.cache.DismissParts(h, job.Shorten(gpupart.HolderGone+": "+cause))
	}
	if !phase.Active() || phase == job.Unreachable && len(h.Parts) == 0 {
		c.Fleet.Holders.Remove(h)
		c.Queue.NoteHolderFreed(h)
	}
	for _, failure := range c.failedParts[h.ID] {
		c.Update(failure)
	}
	delete(c.failedParts, h.ID)
}
