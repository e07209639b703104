package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Offer is an outstanding offer of one agent's resources to a framework, for one of its roles. It never changes.
type Offer struct {
	ID        string
	Framework string
	Agent     string
	Role      string
	// Resources are allocated to Role.
	Resources resource.Resources
	// Made is when the offer was made, in Unix milliseconds.
	Made int64

	// borrowed equals Resources in a borrowed offer, and is empty in an ordinary one. If accepted is set, it's the sum of the borrowed offers.
	borrowed resource.Resources
	// since is the same on the monotonic clock.
	since time.Duration
	// accepted is set if the offer holds what is left between the steps of an ACCEPT.
	accepted bool
	// watched is set if the offer could put its principal over a cap; see Master.hoards.
	watched bool
	// principal is the framework's principal. It's empty if accepted is set.
	principal string
	// extra is the offer's memory if the principal already had an offer of the agent when it was made, and otherwise 0.
	extra int
	// tooMany is set if the principal had no room for the offer; see Master.sizeOffer.
	tooMany bool
	// fragments is how many of the offer's ranges count toward its principal's limit.
	fragments int
	// fragmented is set if the principal had no room for those; see Master.keepsFragments.
	fragmented bool
}

// Every freed resource leads to a new offer, and each offer repeats the agent's shared volumes. So a tenant that ends one tiny task after
// another could collect any number of large offers. A principal's first offer of each agent is free, and the others share a limit.
const (
	// offerOverhead is the fixed memory cost of an offer, including its index entries and its timer.
	offerOverhead = 512
	// The limit is max_principal_memory divided by extraOffersShare, or extraOffersPerAgent for each agent if that is more.
	extraOffersShare    = 4
	extraOffersPerAgent = 8 << 10
	// extraOffersOnAgent is how much of that can be on one agent. Many steps and readers go through all of an agent's offers.
	extraOffersOnAgent = 2 << 20
)

func (t *tables) initOffers(m *Master) {
	t.offers = newTable(m, func(o *Offer) string { return o.ID })
	t.offersOn = newIndex(&t.offers, func(o *Offer) place { return place{group: o.Agent} })
	t.offersOf = newIndex(&t.offers, func(o *Offer) place { return place{o.Framework, o.kind()} })
	t.offersHeld, t.extraOfferBytesOn, t.extraOfferBytes = map[occupant]int{}, map[occupant]int{}, map[string]int{}
	t.fragments, t.keptRanges, t.rangesOverLimit = map[string]int{}, map[string]int{}, map[occupant]int{}
	t.offers.count = func(o *Offer, n int) {
		addTo(t.fragments, o.principal, n*o.fragments)
		if o.fragmented {
			addTo(t.rangesOverLimit, o.holder(), n*countRanges(o.Resources))
		} else if o.fragments > 0 {
			addTo(t.keptRanges, o.Agent, n*countRanges(o.Resources))
		}
		addTo(t.offersHeld, o.holder(), n)
		addTo(t.extraOfferBytesOn, o.holder(), n*o.extra)
		addTo(t.extraOfferBytes, o.principal, n*o.extra)
	}
}

// kind groups a framework's offers: the allocator can merge only those for the same agent and role.
func (o *Offer) kind() string {
	if o.accepted {
		return ""
	}
	return o.Agent + "\x00" + o.Role
}

func (o *Offer) holder() occupant { return occupant{principal: o.principal, agent: o.Agent} }

// sizeOffer sets extra and tooMany for a new offer. The master doesn't refuse an offer that is over the limit, because the allocator would
// only propose it again. Instead, it takes it back with the framework's other offers for that agent and role, so that they can be offered as one.
func (m *Master) sizeOffer(o *Offer) {
	if o.principal == "" || m.offersHeld[o.holder()] == 0 { // without authentication, there are no other tenants
		return
	}
	o.extra = offerOverhead + decodedSize(o.Resources)
	o.tooMany = m.extraOfferBytesOn[o.holder()]+o.extra > extraOffersOnAgent ||
		m.extraOfferBytes[o.principal]+o.extra > max(m.cfg.MaxPrincipalBytes/extraOffersShare, extraOffersPerAgent*m.agents.len())
}
