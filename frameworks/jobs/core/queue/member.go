package queue

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
)

// spreadPatience limits how long awaitEmptier makes a new instance wait for an offer from the best machine.
const spreadPatience = 15 * time.Second

// awaitEmptier spreads out members (service instances that each have their own data). It makes a new member wait for the machine
// that has enough room and the fewest members. Offers arrive one at a time, so if the member took the first offer, it could end up
// sharing a machine with another member forever.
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
		e.PerMachine, e.Revived = d.PerMachine, false // clearing Revived asks for offers again; skipped ones may be acceptable now
	}
}
