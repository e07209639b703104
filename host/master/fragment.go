package master

import "time"

// A task that takes every other port splits the rest into hundreds of ranges. The task's principal pays for those while it runs. But if
// a framework holds the rest as an offer, the ports stay split after the task has ended, and a tenant can repeat that on every agent.
const (
	// usualRanges is how many ranges an offer can have for free.
	usualRanges = 64
	// rangeOverhead is the memory of each further one, including its counterpart in the agent's free resources.
	rangeOverhead = 72
	// A principal's extra ranges can use max_principal_memory divided by fragmentsShare.
	fragmentsShare = 8
	// fragmentInterval is how often the master checks an offer that is over the limit.
	fragmentInterval = time.Second
)

// sizeFragments sets fragments and fragmented for a new offer.
func (m *Master) sizeFragments(o *Offer) {
	if more := countRanges(o.Resources) - usualRanges; more > 0 && o.principal != "" {
		o.fragments = more * rangeOverhead
		o.fragmented = m.fragmentBytes[o.principal]+o.fragments > m.cfg.MaxPrincipalBytes/fragmentsShare
	}
}

// keepsFragments reports whether an offer has ranges that would merge if it were rescinded. Ranges stay split if they're caused by the
// agent's own resources, its running tasks, or offers that are within the limit.
func (m *Master) keepsFragments(o *Offer) bool {
	a := m.agents.get(o.Agent)
	if a == nil {
		return false
	}
	m.weighUses(a)
	expected := usualRanges + countRanges(a.Total) + m.keptRanges[a.ID]
	for i := range a.Uses {
		expected += countRanges(a.Uses[i].Used)
	}
	return countRanges(o.Resources) > expected
}
