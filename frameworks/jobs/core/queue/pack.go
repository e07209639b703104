package queue

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/packing"
)

// packPatience is how long a job waits for an offer from the agent with the best GPU fit.
const packPatience = time.Second

// pulledPatience replaces packPatience if the best agent has just pulled the job's images. Another agent would have to pull them again.
const pulledPatience = 10 * time.Second

// Workload returns the sizes of the team's GPU tasks. A job counts once per instance. A job with no instances still
// counts once, because waiting and ended jobs also show what kind of work to expect.
func Workload(c *cache.Cache) packing.Workload {
	counts := map[packing.Size]int{}
	for _, e := range c.Jobs {
		if t := &e.Spec().Task; t.GPUs > 0 || t.GPUFraction > 0 {
			counts[placement.SizeOf(fleet.NeedOf(t))] += max(1, len(e.Instances))
		}
	}
	return packing.NewWorkload(counts)
}

// awaitBest makes a job wait up to packPatience for an offer that packs GPUs as tightly as the best known agent would.
// Waiting helps because offers rotate among frameworks, so the first offer that fits is often for an empty machine.
// The caller must build p from the agent list.
func awaitBest(c *cache.Cache, e *cache.Entry, d *placement.Demand, p *placement.Placer) {
	if !p.Uniform() { // the job's volumes or Port.Keep settings determine the agent, so packing doesn't apply
		return
	}
	if e.Packing.Since.IsZero() {
		e.Packing.Since = c.Now
	}
	agent, patience, best := "", packPatience, p.Await(p.BestFor(d.Indexes[0]))
	if best != nil && d.Pulled[best.Agent] {
		patience = pulledPatience
	}
	if best != nil && !c.Due(e, e.Packing.Since.Add(patience)) {
		d.Awaited, agent = best, best.Agent
	}
	if agent != e.Packing.Agent {
		e.Packing.Agent, e.Revived = agent, false // trigger a revive, since offers that the job skipped may be acceptable now
	}
}
