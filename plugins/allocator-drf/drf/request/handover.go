package request

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/offer"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// offerRoom proposes a request's room on all of its agents at once, whatever its framework has declined there.
func (q *Queue) offerRoom(now time.Time, r *Request, stakes []*progress) error {
	for _, s := range stakes {
		s.Agent.DropFilters(r.Client)
		if _, err := q.offerTaken(now, r, s); err != nil {
			return err
		}
	}
	r.offeredPlan, r.joinUntil = r.assignments, time.Time{}
	q.awaitLaunch(now, r)
	return nil
}

// offerRest proposes what a request lacks beyond its fair share, where that is free and it's the role's turn. The framework can hold or
// decline these offers like any other. The cycle wouldn't get there: its offers have all of an agent's free memory and disk, so holding
// the first would put the role last for the second.
func (q *Queue) offerRest(now time.Time, r *Request, stakes []*progress) error {
	var held vector.Vector
	for _, s := range stakes {
		held.AddAll(s.offered.AtMost(s.want), 1)
	}
	for _, s := range stakes {
		free := q.cluster.AmountsFor(r.Client, s.Agent.Available().Unreserved()).AtMost(s.free.Beyond(s.taken))
		rest := q.cluster.Names.WholeGPUs(s.missing().AtMost(free).AtMost(q.quotaLeft(r)))
		if rest.IsZero() || !r.isNextFor(rest, held) {
			continue
		}
		offered, err := q.offerTaken(now, r, &progress{Assignment: s.Assignment, taken: rest})
		if err != nil {
			return err
		} else if offered {
			held.AddAll(rest, 1)
		}
	}
	return nil
}

// isNextFor reports whether no role that competes for some resources has less of them, by weight, than the request's role with the
// offers that it holds.
func (r *Request) isNextFor(resources, held vector.Vector) bool {
	for n := r.Client.Node.Parent; n.Parent != nil; n = n.Parent {
		for _, other := range n.Parent.Kids {
			for name, amount := range resources {
				competes := amount > 0 && other != n && other.Fair.Get(name) > other.Alloc.Get(name)
				if competes && float64(other.Alloc.Get(name))/other.Weight < float64(n.Occupied.Get(name)+held.Get(name))/n.Weight {
					return false
				}
			}
		}
	}
	return true
}

// MaxRepeats is how often room on an agent is offered again after it has come back unused.
const MaxRepeats = 2

// offerAgain proposes the room of a request that has come back unused. The framework may have had it in several offers, and have
// returned those to get them as one. Or it may have declined a part just before the rest arrived.
func (q *Queue) offerAgain(now time.Time, r *Request) error {
	unsuitable := func(c *Assignment) bool {
		suitable, _ := q.cluster.Suits(now, r.Client, c.Agent)
		return !suitable
	}
	if r.State != offered || !r.Client.Wants() || len(r.offeredPlan) == 0 || slices.ContainsFunc(r.offeredPlan, unsuitable) {
		r.offeredPlan = nil
		return nil
	}
	stakes := q.progressOf(r, r.offeredPlan, nil)
	missing := q.distribute(stakes, q.quotaLeft(r))
	stakes = slices.DeleteFunc(stakes, func(s *progress) bool { return s.taken.IsZero() })
	if !missing.IsZero() || slices.ContainsFunc(stakes, func(s *progress) bool { return s.repeats == MaxRepeats }) {
		r.offeredPlan = nil
		return nil
	}
	if waits, err := q.awaitRest(now, r, stakes); waits || err != nil {
		return err
	}
	for _, s := range stakes {
		s.repeats++
		s.Agent.DropFilters(r.Client)
		if _, err := q.offerTaken(now, r, s); err != nil {
			return err
		}
	}
	return nil
}

// awaitRest keeps returned room for an interval while the framework has more of it on the same agent, and reports whether it does. Offers
// that are declined together can arrive one by one. If each were offered again immediately, they would never be joined.
func (q *Queue) awaitRest(now time.Time, r *Request, stakes []*progress) (bool, error) {
	split := slices.ContainsFunc(stakes, func(s *progress) bool { return !s.offered.AtMost(s.want).IsZero() })
	if split && r.joinUntil.IsZero() {
		r.joinUntil = now.Add(q.cluster.Interval)
	}
	if !split || !now.Before(r.joinUntil) {
		r.joinUntil = time.Time{}
		return false, nil
	}
	for _, s := range stakes {
		if err := q.keep(r.Client, s); err != nil {
			return false, fmt.Errorf("keep returned resources on agent %s: %w", s.Agent.ID, err)
		}
	}
	return true, nil
}

// isGuaranteed reports whether the request lies within the unmet guarantee of its role.
func (r *Request) isGuaranteed() bool {
	for name, amount := range r.Sum {
		if amount > 0 && amount <= r.Client.Node.Quota.Unmet(name) {
			return true
		}
	}
	return false
}

// holdsPiece reports whether a stake has taken enough for one of the request's pieces.
func (s *progress) holdsPiece(r *Request) bool {
	return slices.ContainsFunc(r.Pieces, func(p Piece) bool {
		return (p.Agent == "" || p.Agent == s.Agent.ID) && p.Amounts.Beyond(s.taken).IsZero()
	})
}

// offerTaken proposes what a stake has taken, unless the framework has declined that. It reports whether it did.
func (q *Queue) offerTaken(now time.Time, r *Request, s *progress) (bool, error) {
	offer, err := q.buildOffer(now, r, s)
	if err != nil {
		return false, fmt.Errorf("offer kept resources on agent %s: %w", s.Agent.ID, err)
	}
	if _, filtered := s.Agent.Filtered(now, r.Client, offer); filtered || offer.IsEmpty() {
		return false, nil
	}
	proposed, err := q.cluster.Propose(s.Agent, r.Client, offer, false)
	if err != nil {
		return false, err
	}
	q.ready = append(q.ready, proposed)
	return true, nil
}

// buildOffer returns the offer for a stake: what it has taken, and what an ordinary offer would have of reservations and of resources
// that the request doesn't name. It's empty if the framework has all of the room in offers already.
func (q *Queue) buildOffer(now time.Time, r *Request, s *progress) (resource.Resources, error) {
	if s.taken.IsZero() && s.Need.Beyond(s.offered).IsZero() {
		return resource.Resources{}, nil
	}
	free := s.Agent.Available()
	room, err := q.cluster.Names.Cut(free.Unreserved(), s.taken)
	if err != nil {
		return room, err
	}
	ordinary := q.offers.Fit(now, r.Client, s.Agent, &offer.Reduction{}).Resources
	if ordinary.IsEmpty() { // it's below the minimum, which doesn't apply to what a framework has asked for
		ordinary = r.Client.Framework.Capabilities.Usable(free.Reserved().AllocatableTo(r.Client.Role))
	}
	return room.Add(ordinary.Filter(func(x resource.Resource) bool {
		return !vector.Fungible(x) || vector.ReservedFor(&x) != "" || r.Sum.Get(q.cluster.Names.Of(x.Name)) == 0
	}))
}

// offerByBorrowing offers a request its room at once if it fits with what the client can borrow, and reports whether it did. Otherwise, the CPUs
// that are kept for the request would be missing from each borrowed offer of GPUs. The work may be unable to borrow, so filters apply,
// and the request stays in line. allowed is how much the client can get without borrowing.
func (q *Queue) offerByBorrowing(now time.Time, r *Request, stakes []*progress, allowed vector.Vector) (bool, error) {
	c := r.Client
	if !q.cluster.Quotas.Lends || r.pinned || !q.offers.MayBorrow(c) {
		return false, nil
	}
	room := make(vector.Vector, len(r.Sum))
	for name := range room {
		room[name], _ = q.cluster.Quotas.RoomFor(c.Node.Quota, "", name, true)
	}
	if !q.distribute(stakes, room).IsZero() || slices.ContainsFunc(stakes, func(s *progress) bool { return s.declined(now, q, c) }) {
		return false, nil
	}
	var borrowing []*progress
	for _, s := range stakes {
		if !s.taken.Beyond(allowed).IsZero() {
			borrowing = append(borrowing, s)
			continue
		}
		allowed = allowed.Beyond(s.taken)
		if _, err := q.offerTaken(now, r, s); err != nil {
			return false, err
		}
	}
	for _, s := range borrowing {
		if err := q.offerBorrowed(now, r, s); err != nil {
			return false, fmt.Errorf("lend resources on agent %s: %w", s.Agent.ID, err)
		}
	}
	return true, nil
}

// declined reports whether the client has declined what the stake has taken, or still has a borrowed offer of its agent.
func (s *progress) declined(now time.Time, a *Queue, c *cluster.Client) bool {
	taken, err := a.cluster.Names.Cut(s.Agent.Available().Unreserved(), s.taken)
	_, filtered := s.Agent.Filtered(now, c, taken)
	return err != nil || filtered && !taken.IsEmpty() || !s.Agent.BorrowedOffersOf(c).IsZero()
}

// offerBorrowed proposes what a stake has taken as a borrowed offer, with the resources that the request doesn't name.
func (q *Queue) offerBorrowed(now time.Time, r *Request, s *progress) error {
	offer, err := q.cluster.Names.Cut(s.Agent.Available().Unreserved(), s.taken)
	if err != nil {
		return err
	}
	offer, err = offer.Add(q.offers.FitBorrowed(now, r.Client, s.Agent).Resources.Filter(func(x resource.Resource) bool {
		return !vector.Fungible(x) || r.Sum.Get(q.cluster.Names.Of(x.Name)) == 0
	}))
	if err != nil {
		return err
	}
	proposed, err := q.cluster.Propose(s.Agent, r.Client, offer, true)
	if err != nil {
		return err
	}
	q.ready = append(q.ready, proposed)
	return nil
}
