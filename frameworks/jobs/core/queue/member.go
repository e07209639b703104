package queue

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
)

// spreadPatience is how long a new member waits for an offer from the machine that has the fewest members and enough room.
const spreadPatience = 15 * time.Second

// awaitEmptier makes a new member wait for the machine that has the fewest members and enough room. Offers arrive one
// at a time, and a member that took the first offer could end up sharing a machine with another member forever.
func (q *Queue) awaitEmptier(e *cache.Entry, d *placement.Demand, p *placement.Placer) {
	if !d.Version.HasMembers() {
		return
	}
	since := e.Deployment.Progress
	for _, i := range slices.Concat(step.Last(e.Instances, 1), step.Last(e.Ended, 1)) {
		if i.Since.After(since) {
			since = i.Since
		}
	}
	if n := slices.IndexFunc(d.Indexes, p.Homeless); n >= 0 && !q.cache.Due(e, since.Add(spreadPatience)) {
		if best := p.BestFor(d.Indexes[n]); best != nil {
			d.PerMachine = best.Members() + 1
		}
	}
	if d.PerMachine != e.PerMachine {
		e.PerMachine, e.Revived = d.PerMachine, false // trigger a revive, since offers that the job skipped may be acceptable now
	}
}
