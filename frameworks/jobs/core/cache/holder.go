package cache

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// updateHolder kills the holder of an instance's GPU if the instance was the last part. If the scheduler dies before the kill is
// sent, no stored instance names the holder. The next leader then kills the holder like any other unknown task.
func (c *Cache) updateHolder(i *job.Instance) {
	if last := c.fleet.Holders.Update(i); last {
		c.Out.Kill = append(c.Out.Kill, step.Task{ID: i.GPU.Holder, Agent: i.Agent})
	}
}

// DismissParts ends the parts of a holder that has ended. They use no retry, but their jobs pause if holders keep ending.
func (c *Cache) DismissParts(h *fleet.Holder, why string) {
	for _, i := range slices.Clone(h.Parts) {
		if job.Live(i) {
			e := c.Jobs[i.Job]
			c.DismissNow(i, why)
			c.backOff(e, i)
			e.LastFailure = new(*i)
		}
	}
}

// FailParts ends the parts of a holder that couldn't be launched. That counts as the failure of their own launches.
func (c *Cache) FailParts(h *fleet.Holder, why string) {
	for _, i := range h.Parts {
		if job.Live(i) {
			c.Kill(i)
			i.Message = why
		}
	}
}
