package cache

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// updateHolder kills a shared GPU's holder task once the last instance on that GPU has ended. If the scheduler dies
// before it sends the kill, the next leader sees the holder as an unknown task and kills it.
func (c *Cache) updateHolder(i *job.Instance) {
	if last := c.fleet.Holders.Update(i); last {
		c.Out.Kill = append(c.Out.Kill, step.Task{ID: i.GPU.Holder, Agent: i.Agent})
	}
}

// DismissParts ends the instances that share a GPU once its holder task has ended. Their jobs back off, but no retries are used up.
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

// FailParts ends the instances that share a GPU if the task that holds the GPU couldn't be launched. Each counts as a failed launch.
func (c *Cache) FailParts(h *fleet.Holder, why string) {
	for _, i := range h.Parts {
		if job.Live(i) {
			c.Kill(i)
			i.Message = why
		}
	}
}
