package cache

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// updateHolder kills the holder of a shared GPU when the last instance on that GPU ends. If the scheduler dies before the
// kill is sent, no stored instance names the holder, so the next leader kills the holder like any other unknown task.
func (c *Cache) updateHolder(i *job.Instance) {
	if last := c.fleet.Holders.Update(i); last {
		c.Out.Kill = append(c.Out.Kill, step.Task{ID: i.GPU.Holder, Agent: i.Agent})
	}
}

// DismissParts ends the instances on an ended holder's GPU. They don't use up a retry, but their jobs back off if this keeps happening.
func (c *Cache) DismissParts(h *fleet.Holder, why string) {
	for _, i := range slices.Clone(h.Parts) {
		if job.Live(i) {
			e := c.Jobs[i.Job]
			c.DismissNow(i, why)
			c.BackOff(e, i)
			e.LastFailure = new(*i)
		}
	}
}

// FailParts ends the instances on the GPU of a holder that couldn't be launched. Each instance counts as a failed launch.
func (c *Cache) FailParts(h *fleet.Holder, why string) {
	for _, i := range h.Parts {
		if job.Live(i) {
			c.Kill(i)
			i.Message = why
		}
	}
}
