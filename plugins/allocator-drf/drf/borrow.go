package drf

import (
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
