package drf

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// runBorrowed looks for a client that can borrow on the agent. It's called when nobody can get an ordinary offer there.
func (s *search) runBorrowed() {
	if s.agent.held && !s.quotas.pool.lendable.isZero() { // unless a quota holds something back, there is nothing to borrow
		s.tree.walk(s.tree.root, s.hasRoom, s.askToBorrow)
		s.borrowed = s.client != nil
	}
}

// mayBorrow reports whether the client takes borrowed offers.
func (a *Allocator) mayBorrow(c *client) bool {
	return c.framework.Borrowing == allocator.BorrowingWanted || c.framework.Borrowing == allocator.BorrowingUnaware && a.terms.marked(c.role)
}

// askToBorrow is like ask, for a borrowed offer.
func (s *search) askToBorrow(c *client) bool {
	switch {
	case c.borrowVisit == s.visits || !s.mayBorrow(c):
		return s.skip(c)
	case s.isLast(c):
		s.skippedLast = true
		return s.skip(c)
	case s.agent.passed.has(c.slot):
		s.skipped = true
		return s.skip(c)
	}
	c.borrowVisit = s.visits
	s.asked++
	if !s.spend(s.now, c.framework.effort, (c.effort+cutEffort)*s.agent.weight) {
		return true
	}
	v := s.fitBorrowed(s.now, c, s.agent)
	s.spend(s.now, c.framework.effort, v.extraEffort(c, s.agent))
	if !v.resources.IsEmpty() {
		s.client, s.offer = c, v.resources
	}
	return s.client == nil
}

// fitBorrowed determines what the client can borrow on the agent now. Besides what is lent, the offer has the agent's other free
// resources, because a task can't run on GPUs alone. It never has reserved or revocable resources.
func (a *Allocator) fitBorrowed(now time.Time, c *client, ag *agent) verdict {
	free := ag.available().Unreserved().NonRevocable()
	if !a.worthBorrowing(c, ag, free) || allocator.AgentObstacle(&c.framework.Framework, c.role, &ag.Agent) != "" {
		return verdict{}
	}
	if satisfied, known := a.satisfies(now, c, ag); !satisfied || !known {
		if !known {
			a.mark(ag)
		}
		return verdict{}
	}
	cut, reason, err := a.quotas.reduce(a.names, c.node.quota, free, true)
	if err != nil || !a.exceedsRoom(c, cut) || !a.worthBorrowing(c, ag, cut) {
		return verdict{}
	}
	v := verdict{capped: reason != "", reused: true, readRanges: c.countsRanges}
	compared, spare := cut, ag.countSparePorts(c, cut, v.capped)
	if v.spared = spare > 0; v.spared {
		compared, cut = forFilters(now, cut, spare), withoutSparePorts(now, cut, spare)
	}
	if _, filtered := ag.filtered(now, c, compared); filtered {
		v.readRanges = true
	} else {
		v.resources = cut
	}
	return v
}

// exceedsRoom reports whether the client can get the resources only by borrowing.
func (a *Allocator) exceedsRoom(c *client, r resource.Resources) bool {
	for x := range r.All() {
		if !counted(&x) {
			continue
		}
		if room, _ := a.quotas.room(c.node.quota, "", a.names.of(x.Name)); int64(x.Scalar) > room {
			return true
		}
	}
	return false
}

// worthBorrowing reports whether a borrowed offer of the resources is of use to the client. A framework that knows about lending combines it with
// its ordinary offer of the same agent. Other frameworks, such as Spark, look at one offer at a time. They get everything in one
// borrowed offer after they have declined the ordinary one.
func (a *Allocator) worthBorrowing(c *client, ag *agent, r resource.Resources) bool {
	if c.framework.Borrowing == allocator.BorrowingWanted && !a.offeredTo(c, ag).isZero() {
		return !r.IsEmpty()
	}
	has := func(name string) bool { return r.Amount(name) > 0 || ag.Total.Amount(name) == 0 }
	return has("cpus") && has("mem") && enough(a.minimum(c), r)
}

// lendRoom offers a request its room at once if it fits with what the client can borrow, and reports whether it did. Otherwise, the CPUs
// that are kept for the request would be missing from each borrowed offer of GPUs. The work may be unable to borrow, so filters apply,
// and the request stays in line. allowed is how much the client can get without borrowing.
func (a *Allocator) lendRoom(now time.Time, r *request, stakes []*stake, allowed vector) (bool, error) {
	c := r.client
	if !a.quotas.lends || r.pinned || !a.mayBorrow(c) {
		return false, nil
	}
	room := make(vector, len(r.sum))
	for name := range room {
		room[name], _ = a.quotas.roomFor(c.node.quota, "", name, true)
	}
	if !a.distribute(stakes, room).isZero() || slices.ContainsFunc(stakes, func(s *stake) bool { return s.declined(now, a, c) }) {
		return false, nil
	}
	var borrowing []*stake
	for _, s := range stakes {
		if !s.taken.beyond(allowed).isZero() {
			borrowing = append(borrowing, s)
			continue
		}
		allowed = allowed.beyond(s.taken)
		if _, err := a.handOver(now, r, s); err != nil {
			return false, err
		}
	}
	for _, s := range borrowing {
		if err := a.lendStake(now, r, s); err != nil {
			return false, fmt.Errorf("lend resources on agent %s: %w", s.agent.ID, err)
		}
	}
	return true, nil
}

// declined reports whether the client has declined what the stake has taken, or still has a borrowed offer of its agent.
func (s *stake) declined(now time.Time, a *Allocator, c *client) bool {
	taken, err := a.cut(s.agent.available().Unreserved(), s.taken)
	_, filtered := s.agent.filtered(now, c, taken)
	return err != nil || filtered && !taken.IsEmpty() || !s.agent.borrowedOffersOf(c).isZero()
}

// lendStake proposes what a stake has taken as a borrowed offer, with the resources that the request doesn't name.
func (a *Allocator) lendStake(now time.Time, r *request, s *stake) error {
	offer, err := a.cut(s.agent.available().Unreserved(), s.taken)
	if err != nil {
		return err
	}
	offer, err = offer.Add(a.fitBorrowed(now, r.client, s.agent).resources.Filter(func(x resource.Resource) bool {
		return !fungible(x) || r.sum.get(a.names.of(x.Name)) == 0
	}))
	if err != nil {
		return err
	}
	proposed, err := a.propose(s.agent, r.client, offer, true)
	if err != nil {
		return err
	}
	a.requests.ready = append(a.requests.ready, proposed)
	return nil
}
