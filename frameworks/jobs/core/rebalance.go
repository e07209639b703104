package core

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// move is an instance that should be replaced by one on another agent. If that takes too long, it stays.
type move struct {
	instance, agent string
	until           time.Time
}

// rebalance moves the worst placed instance of a healthy service. Each move lowers the total cost, so they come to an end.
func (c *Core) rebalance(e *entry) {
	if !e.spec().Rebalance || len(e.instances) != e.Wanted || e.spec().Task.HasVolume(job.Volume.Local) {
		return
	}
	p := c.newPlacer(e.spec(), c.vacancies(), e.instances)
	used := slices.DeleteFunc(slices.Clone(p.candidates), func(at *candidate) bool { return *at.own == 0 })
	if len(used) == 0 {
		return
	}
	from := slices.MaxFunc(used, func(a, b *candidate) int { return cmp.Compare(p.cost(a), p.cost(b)) })
	p.count(from, -1)
	for n, t := range p.tallies {
		if t.MaxPer > 0 && e.spec().Update.MaxUnavailable == 0 { // the instance stays until its replacement serves
			*from.counts[n]++
		}
	}
	if to := p.best(); to != nil && p.cost(to) < p.cost(from) {
		there, _ := split(e.instances, func(i *job.Instance) bool { return i.Agent == from.agent.ID })
		e.move = move{there[len(there)-1].ID, to.agent.ID, c.now.Add(max(e.spec().Update.Deadline.Value(), patience))}
		c.touch(e)
	}
}
