package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// A task that takes every other port splits the rest into hundreds of ranges. Those count for the task's principal while it runs. But if
// a framework holds the rest as an offer, the ports stay split after the task has ended, and a tenant can repeat that on every agent.
const (
	// usualRanges is how many ranges a principal's first offer of an agent can have for free. Its offers can have Master.maxRanges more.
	usualRanges = 64
	// fragmentInterval is how often the master checks an offer that is over the limit.
	fragmentInterval = time.Second
)

// sizeFragments sets fragments and fragmented for a new offer.
func (m *Master) sizeFragments(o *Offer) {
	more := countRanges(o.Resources)
	if m.offersHeld[o.holder()] == 0 {
		more -= usualRanges
	}
	if more > 0 && o.principal != "" {
		o.fragments, o.fragmented = more, m.fragments[o.principal]+more > m.maxRanges()
	}
}

// keepsFragments reports whether the offers of an agent that put o's principal over the limit have ranges that would merge if they were
// rescinded. Ranges stay split if they're caused by the agent's own resources, its running tasks, or offers that are within the limit.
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
	return m.rangesOverLimit[o.holder()] > expected
}

// rescindFragmented takes back all of a principal's offers of an agent that are over the limit. One at a time, each could be offered again
// before the next is free, and they would never merge.
func (m *Master) rescindFragmented(of occupant) {
	m.offersOn.each(of.agent, func(o *Offer) {
		if o.fragmented && o.principal == of.principal {
			m.returnOffer(o, true, &allocator.Filter{})
		}
	})
}
