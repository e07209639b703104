package drf

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// offerRoom proposes a request's room on all of its agents at once, whatever its framework has declined there.
func (a *Allocator) offerRoom(now time.Time, r *request, stakes []*stake) error {
	for _, s := range stakes {
		s.agent.dropFilters(r.client)
		if _, err := a.handOver(now, r, s); err != nil {
			return err
		}
	}
	r.handed, r.joinUntil = r.claims, time.Time{}
	a.awaitUse(now, r)
	return nil
}

// offerRest proposes what a request lacks beyond its fair share, where that is free and it's the role's turn. The framework can hold or
// decline these offers like any other. The cycle wouldn't get there: its offers have all of an agent's free memory and disk, so holding
// the first would put the role last for the second.
func (a *Allocator) offerRest(now time.Time, r *request, stakes []*stake) error {
	var held vector
	for _, s := range stakes {
		held.addAll(s.offered.atMost(s.want), 1)
	}
	for _, s := range stakes {
		free := a.amountsFor(r.client, s.agent.available().Unreserved()).atMost(s.free.beyond(s.taken))
		rest := a.whole(s.missing().atMost(free).atMost(a.quotaLeft(r)))
		if rest.isZero() || !r.isNextFor(rest, held) {
			continue
		}
		offered, err := a.handOver(now, r, &stake{claim: s.claim, taken: rest})
		if err != nil {
			return err
		} else if offered {
			held.addAll(rest, 1)
		}
	}
	return nil
}

// isNextFor reports whether no role that competes for some resources has less of them, by weight, than the request's role with the
// offers that it holds.
func (r *request) isNextFor(resources, held vector) bool {
	for n := r.client.node.parent; n.parent != nil; n = n.parent {
		for _, other := range n.parent.kids {
			for name, amount := range resources {
				competes := amount > 0 && other != n && other.fair.get(name) > other.alloc.get(name)
				if competes && float64(other.alloc.get(name))/other.weight < float64(n.occupied.get(name)+held.get(name))/n.weight {
					return false
				}
			}
		}
	}
	return true
}

// maxRepeats is how often room on an agent is offered again after it has come back unused.
const maxRepeats = 2

// offerAgain proposes the room of a request that has come back unused. The framework may have had it in several offers, and have
// returned those to get them as one. Or it may have declined a part just before the rest arrived.
func (a *Allocator) offerAgain(now time.Time, r *request) error {
	unsuitable := func(c *claim) bool {
		suitable, _ := a.suits(now, r.client, c.agent)
		return !suitable
	}
	if r.state != requestOffered || !r.client.wants() || len(r.handed) == 0 || slices.ContainsFunc(r.handed, unsuitable) {
		r.handed = nil
		return nil
	}
	stakes := a.stakesOf(r, r.handed, nil)
	missing := a.distribute(stakes, a.quotaLeft(r))
	stakes = slices.DeleteFunc(stakes, func(s *stake) bool { return s.taken.isZero() })
	if !missing.isZero() || slices.ContainsFunc(stakes, func(s *stake) bool { return s.repeats == maxRepeats }) {
		r.handed = nil
		return nil
	}
	if waits, err := a.awaitRest(now, r, stakes); waits || err != nil {
		return err
	}
	for _, s := range stakes {
		s.repeats++
		s.agent.dropFilters(r.client)
		if _, err := a.handOver(now, r, s); err != nil {
			return err
		}
	}
	return nil
}

// awaitRest keeps returned room for an interval while the framework has more of it on the same agent, and reports whether it does. Offers
// that are declined together can arrive one by one. If each were offered again immediately, they would never be joined.
func (a *Allocator) awaitRest(now time.Time, r *request, stakes []*stake) (bool, error) {
	split := slices.ContainsFunc(stakes, func(s *stake) bool { return !s.offered.atMost(s.want).isZero() })
	if split && r.joinUntil.IsZero() {
		r.joinUntil = now.Add(a.settings.interval)
	}
	if !split || !now.Before(r.joinUntil) {
		r.joinUntil = time.Time{}
		return false, nil
	}
	for _, s := range stakes {
		if err := a.keep(r.client, s); err != nil {
			return false, fmt.Errorf("keep returned resources on agent %s: %w", s.agent.ID, err)
		}
	}
	return true, nil
}

func (a *agent) dropFilters(c *client) {
	from, to := a.filtersOf(c)
	a.filters = slices.Delete(a.filters, from, to)
}

// isGuaranteed reports whether the request lies within the unmet guarantee of its role.
func (r *request) isGuaranteed() bool {
	for name, amount := range r.sum {
		if amount > 0 && amount <= r.client.node.quota.wanted(name) {
			return true
		}
	}
	return false
}

// holdsPiece reports whether a stake has taken enough for one of the request's pieces.
func (s *stake) holdsPiece(r *request) bool {
	return slices.ContainsFunc(r.pieces, func(p piece) bool {
		return (p.agent == "" || p.agent == s.agent.ID) && p.amounts.beyond(s.taken).isZero()
	})
}

// handOver proposes what a stake has taken, unless the framework has declined that. It reports whether it did.
func (a *Allocator) handOver(now time.Time, r *request, s *stake) (bool, error) {
	offer, err := a.roomOn(now, r, s)
	if err != nil {
		return false, fmt.Errorf("offer kept resources on agent %s: %w", s.agent.ID, err)
	}
	if _, filtered := s.agent.filtered(now, r.client, offer); filtered || offer.IsEmpty() {
		return false, nil
	}
	proposed, err := a.propose(s.agent, r.client, offer, false)
	if err != nil {
		return false, err
	}
	a.requests.ready = append(a.requests.ready, proposed)
	return true, nil
}

// roomOn returns the offer for a stake: what it has taken, and what an ordinary offer would have of reservations and of resources
// that the request doesn't name. It's empty if the framework has all of the room in offers already.
func (a *Allocator) roomOn(now time.Time, r *request, s *stake) (resource.Resources, error) {
	if s.taken.isZero() && s.need.beyond(s.offered).isZero() {
		return resource.Resources{}, nil
	}
	free := s.agent.available()
	room, err := a.cut(free.Unreserved(), s.taken)
	if err != nil {
		return room, err
	}
	ordinary := a.fit(now, r.client, s.agent, &reduction{}).resources
	if ordinary.IsEmpty() { // it's below the minimum, which doesn't apply to what a framework has asked for
		ordinary = r.client.framework.Capabilities.Usable(free.Reserved().AllocatableTo(r.client.role))
	}
	return room.Add(ordinary.Filter(func(x resource.Resource) bool {
		return !fungible(x) || ownerOf(&x) != "" || r.sum.get(a.names.of(x.Name)) == 0
	}))
}
