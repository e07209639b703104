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

// offerRoom offers the resources set aside for a request, on all of its agents at once, even if the framework has declined them before.
func (q *Queue) offerRoom(now time.Time, r *Request, parts []*allocationProgress) error {
	for _, pr := range parts {
		pr.Agent.DropFilters(r.Client)
		if _, err := q.offerTaken(now, r, pr); err != nil {
			return err
		}
	}
	r.offeredPlan, r.joinUntil = r.assignments, time.Time{}
	q.awaitLaunch(now, r)
	return nil
}

// offerRest offers the part of a request that exceeds the fair share, if those resources are free and it's the role's
// turn. These are ordinary offers, which the framework can hold or decline.
//
// The normal offer cycle can't do this, because its offers include all of an agent's free memory and disk. Holding one
// such offer would raise the role's share so much that the role would be last in line for the next offer.
func (q *Queue) offerRest(now time.Time, r *Request, parts []*allocationProgress) error {
	var held vector.Vector
	for _, pr := range parts {
		held.AddAll(pr.offered.AtMost(pr.want), 1)
	}
	for _, pr := range parts {
		free := q.cluster.AmountsFor(r.Client, pr.Agent.Available().Unreserved()).AtMost(pr.free.Beyond(pr.taken))
		rest := q.cluster.Names.WholeGPUs(pr.missing().AtMost(free).AtMost(q.quotaLeft(r)))
		if rest.IsZero() || !r.isNextFor(rest, held) {
			continue
		}
		offered, err := q.offerTaken(now, r, &allocationProgress{Assignment: pr.Assignment, taken: rest})
		if err != nil {
			return err
		} else if offered {
			held.AddAll(rest, 1)
		}
	}
	return nil
}

// isNextFor reports whether the request's role is next in line for the resources. It returns false if a competing
// role has less of them, relative to its weight. The held argument is what the request's role already holds in offers.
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

// MaxRepeats is how many times a request's resources on an agent are offered again after the framework has returned them unused.
// A repeat doesn't count if the room is still split, because the framework may have to return that offer, too, to get it merged.
const MaxRepeats = 2

// offerAgain offers a request's resources again after they've come back unused, because the framework may still want them. It
// may have returned several small offers so that they'd be merged, or declined one offer just before the rest arrived.
func (q *Queue) offerAgain(now time.Time, r *Request) error {
	unsuitable := func(c *Assignment) bool {
		suitable, _ := q.cluster.Suits(now, r.Client, c.Agent)
		return !suitable
	}
	if r.State != offered || !r.Client.Wants() || len(r.offeredPlan) == 0 || slices.ContainsFunc(r.offeredPlan, unsuitable) {
		r.offeredPlan = nil
		return nil
	}
	parts := q.progressOf(r, r.offeredPlan, nil)
	missing := q.distribute(parts, q.quotaLeft(r))
	parts = slices.DeleteFunc(parts, func(pr *allocationProgress) bool { return pr.taken.IsZero() })
	if !missing.IsZero() || slices.ContainsFunc(parts, func(pr *allocationProgress) bool { return pr.repeats == MaxRepeats }) {
		r.offeredPlan = nil
		return nil
	}
	q.topUp(parts, q.quotaLeft(r).AtMost(r.shareLeft()))
	if waits, err := q.awaitRest(now, r, parts); waits || err != nil {
		return err
	}
	for _, pr := range parts {
		if !pr.isSplit() {
			pr.repeats++
		}
		pr.Agent.DropFilters(r.Client)
		if _, err := q.offerTaken(now, r, pr); err != nil {
			return err
		}
	}
	return nil
}

// awaitRest reports whether to delay a repeated offer. If so, it keeps the resources set aside. Offers that are declined together
// can come back one by one, and would never be merged if each were repeated right away. So the repeat waits, for up to one
// allocation interval, until the framework has returned its other offers on the same agent.
func (q *Queue) awaitRest(now time.Time, r *Request, parts []*allocationProgress) (bool, error) {
	split := slices.ContainsFunc(parts, (*allocationProgress).isSplit)
	if split && r.joinUntil.IsZero() {
		r.joinUntil = now.Add(q.cluster.Interval)
	}
	if !split || !now.Before(r.joinUntil) {
		r.joinUntil = time.Time{}
		return false, nil
	}
	for _, pr := range parts {
		if err := q.keep(r.Client, pr); err != nil {
			return false, fmt.Errorf("keep returned resources on agent %s: %w", pr.Agent.ID, err)
		}
	}
	return true, nil
}

// isSplit reports whether the framework holds another offer with a part of what the request needs on the agent.
func (pr *allocationProgress) isSplit() bool { return !pr.offered.AtMost(pr.want).IsZero() }

// isGuaranteed reports whether the role's unmet guarantee covers the full requested amount of at least one resource.
func (r *Request) isGuaranteed() bool {
	for name, amount := range r.Sum {
		if amount > 0 && amount <= r.Client.Node.Quota.Unmet(name) {
			return true
		}
	}
	return false
}

// holdsPiece reports whether the resources set aside on the agent are enough for at least one item in r.Pieces.
func (pr *allocationProgress) holdsPiece(r *Request) bool {
	return slices.ContainsFunc(r.Pieces, func(p Piece) bool {
		return (p.Agent == "" || p.Agent == pr.Agent.ID) && p.Amounts.Beyond(pr.taken).IsZero()
	})
}

// offerTaken proposes the resources set aside on an agent, unless the framework has declined them. It reports whether it did so.
func (q *Queue) offerTaken(now time.Time, r *Request, pr *allocationProgress) (bool, error) {
	offer, err := q.buildOffer(now, r, pr)
	if err != nil {
		return false, fmt.Errorf("offer kept resources on agent %s: %w", pr.Agent.ID, err)
	}
	if _, filtered := pr.Agent.Filtered(now, r.Client, offer); filtered || offer.IsEmpty() {
		return false, nil
	}
	proposed, err := q.cluster.Propose(pr.Agent, r.Client, offer, false)
	if err != nil {
		return false, err
	}
	q.ready = append(q.ready, proposed)
	return true, nil
}

// buildOffer returns what was set aside on an agent, plus the role's reservations and any kinds of resource that the request
// doesn't mention. The offer is empty if the framework's outstanding offers already cover what the request needs on this agent.
func (q *Queue) buildOffer(now time.Time, r *Request, pr *allocationProgress) (resource.Resources, error) {
	if pr.taken.IsZero() && pr.Need.Beyond(pr.offered).IsZero() {
		return resource.Resources{}, nil
	}
	free := pr.Agent.Available()
	room, err := q.cluster.Names.Cut(free.Unreserved(), pr.taken)
	if err != nil {
		return room, err
	}
	ordinary := q.offers.Fit(now, r.Client, pr.Agent, &offer.Reduction{}).Resources
	if ordinary.IsEmpty() { // still offer the role's reservations: the minimum offer size doesn't apply to a request
		ordinary = r.Client.Framework.Capabilities.Usable(free.Reserved().AllocatableTo(r.Client.Role))
	}
	return room.Add(ordinary.Filter(func(x resource.Resource) bool {
		return !vector.Fungible(x) || vector.ReservedFor(&x) != "" || r.Sum.Get(q.cluster.Names.Of(x.Name)) == 0
	}))
}

// offerByBorrowing offers the requested resources right away if borrowing makes the request fit, and reports whether it did
// so. The allowed argument is what the client can get without borrowing. The framework may be unable to run this work on
// borrowed resources, so its filters still apply and the request stays in the queue.
//
// The normal offer cycle can't do this: it would offer the borrowed GPUs without the CPUs that are set aside for the request.
func (q *Queue) offerByBorrowing(now time.Time, r *Request, parts []*allocationProgress, allowed vector.Vector) (bool, error) {
	c := r.Client
	if !q.cluster.Quotas.Lends || r.pinned || !q.offers.MayBorrow(c) {
		return false, nil
	}
	room := make(vector.Vector, len(r.Sum))
	for name := range room {
		room[name], _ = q.cluster.Quotas.RoomFor(c.Node.Quota, "", name, true)
	}
	if !q.distribute(parts, room).IsZero() || slices.ContainsFunc(parts, func(pr *allocationProgress) bool { return pr.declined(now, q, c) }) {
		return false, nil
	}
	var borrowing []*allocationProgress
	for _, pr := range parts {
		if !pr.taken.Beyond(allowed).IsZero() {
			borrowing = append(borrowing, pr)
			continue
		}
		allowed = allowed.Beyond(pr.taken)
		if _, err := q.offerTaken(now, r, pr); err != nil {
			return false, err
		}
	}
	for _, pr := range borrowing {
		if err := q.offerBorrowed(now, r, pr); err != nil {
			return false, fmt.Errorf("lend resources on agent %s: %w", pr.Agent.ID, err)
		}
	}
	return true, nil
}

// declined reports whether the client has declined what was set aside, or still holds an offer of borrowed resources on the agent.
func (pr *allocationProgress) declined(now time.Time, q *Queue, c *cluster.Client) bool {
	taken, err := q.cluster.Names.Cut(pr.Agent.Available().Unreserved(), pr.taken)
	_, filtered := pr.Agent.Filtered(now, c, taken)
	return err != nil || filtered && !taken.IsEmpty() || !pr.Agent.BorrowedOffersOf(c).IsZero()
}

// offerBorrowed makes a borrowed offer of the resources that were set aside. It adds any kinds of resource that the request omits.
func (q *Queue) offerBorrowed(now time.Time, r *Request, pr *allocationProgress) error {
	offer, err := q.cluster.Names.Cut(pr.Agent.Available().Unreserved(), pr.taken)
	if err != nil {
		return err
	}
	offer, err = offer.Add(q.offers.FitBorrowed(now, r.Client, pr.Agent).Resources.Filter(func(x resource.Resource) bool {
		return !vector.Fungible(x) || r.Sum.Get(q.cluster.Names.Of(x.Name)) == 0
	}))
	if err != nil {
		return err
	}
	proposed, err := q.cluster.Propose(pr.Agent, r.Client, offer, true)
	if err != nil {
		return err
	}
	q.ready = append(q.ready, proposed)
	return nil
}
