package queue

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/packing"
)

// packPatience is how long a job waits for the offer of the agent where it packs best.
const packPatience = time.Second

// Workload returns the sizes of the team's tasks with GPUs. A job counts once for each instance, and once if it has none: jobs that
// wait or have ended also show what the cluster gets.
func Workload(c *cache.Cache) packing.Workload {
	counts := map[packing.Size]int{}
	for _, e := range c.Jobs {
		if t := &e.Spec().Task; t.GPUs > 0 || t.GPUFraction > 0 {
			counts[placement.SizeOf(fleet.NeedOf(t))] += max(1, len(e.Instances))
		}
	}
	return packing.NewWorkload(counts)
}

// awaitBest makes a demand skip offers that pack worse than the best agent in the list, for up to packPatience. Other frameworks take
// turns with the offers, so the first offer that fits is often of an empty machine. p is a placer for the list.
func awaitBest(c *cache.Cache, e *cache.Entry, d *placement.Demand, p *placement.Placer) {
	if !p.Uniform() { // volumes and kept ports decide instead
		return
	}
	if e.Packing.Since.IsZero() {
		e.Packing.Since = c.Now
	}
	agent := ""
	if best := p.Await(p.BestFor(d.Indexes[0])); best != nil && !c.Due(e, e.Packing.Since.Add(packPatience)) {
		d.Awaited, agent = best, best.Agent
	}
	if agent != e.Packing.Agent {
		e.Packing.Agent, e.Revived = agent, false // the job needs the skipped offers again
	}
}
