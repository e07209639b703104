package offer

import (
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// runBorrowed looks for a client that can borrow on the agent. It's called when nobody can get an ordinary offer there.
func (s *search) runBorrowed() {
	if s.agent.Held && !s.cluster.Quotas.Pool.Lendable.IsZero() { // only resources that a quota holds back can be borrowed
		s.cluster.Tree.Walk(s.cluster.Tree.Root, s.hasRoom, s.askToBorrow)
		s.borrowed = s.client != nil
	}
}

// MayBorrow reports whether the client takes borrowed offers.
func (o *Offerer) MayBorrow(c *cluster.Client) bool {
	b := c.Framework.Borrowing
	return b == allocator.BorrowingWanted || b == allocator.BorrowingUnaware && o.cluster.Terms.MayBorrow(c.Role)
}

// askToBorrow is like ask, for a borrowed offer.
func (s *search) askToBorrow(c *cluster.Client) bool {
	switch {
	case c.BorrowVisit == s.visits || !s.MayBorrow(c):
		return s.skip(c)
	case s.isLast(c):
		s.skippedLast = true
		return s.skip(c)
	case s.agent.Passed.Has(c.Slot):
		s.skipped = true
		return s.skip(c)
	}
	c.BorrowVisit = s.visits
	s.cluster.Asked++
	if !s.cluster.Spend(s.now, c.Framework.Effort, (c.Effort+cluster.CutEffort)*s.agent.Weight) {
		return true
	}
	v := s.FitBorrowed(s.now, c, s.agent)
	s.cluster.Spend(s.now, c.Framework.Effort, v.extraEffort(c, s.agent))
	if !v.Resources.IsEmpty() {
		s.client, s.offer = c, v.Resources
	}
	return s.client == nil
}

// FitBorrowed determines what the client can borrow on the agent now. The offer includes the agent's other free resources
// along with the lent ones, because a task can't run on GPUs alone. It never includes reserved or revocable resources.
func (o *Offerer) FitBorrowed(now time.Time, c *cluster.Client, ag *cluster.Agent) result {
	free := ag.Available().Unreserved().NonRevocable()
	if !o.worthBorrowing(c, ag, free) || allocator.AgentObstacle(&c.Framework.Framework, c.Role, &ag.Agent) != "" {
		return result{}
	}
	if satisfied, known := o.cluster.Satisfies(now, c, ag); !satisfied || !known {
		if !known {
			o.cluster.Mark(ag)
		}
		return result{}
	}
	cut, reason, err := o.cluster.Quotas.Reduce(o.cluster.Names, c.Node.Quota, free, true)
	if err != nil || !o.exceedsRoom(c, cut) || !o.worthBorrowing(c, ag, cut) {
		return result{}
	}
	v := result{capped: reason != "", reused: true, readRanges: c.CountsRanges}
	compared, spare := cut, ag.CountSparePorts(c, cut, v.capped)
	if v.spared = spare > 0; v.spared {
		compared, cut = cluster.ForFilters(now, cut, spare), cluster.WithoutSparePorts(now, cut, spare)
	}
	if _, filtered := ag.Filtered(now, c, compared); filtered {
		v.readRanges = true
	} else {
		v.Resources = cut
	}
	return v
}

// exceedsRoom reports whether the client can get the resources only by borrowing.
func (o *Offerer) exceedsRoom(c *cluster.Client, r resource.Resources) bool {
	for x := range r.All() {
		if !vector.Counted(&x) {
			continue
		}
		if room, _ := o.cluster.Quotas.Room(c.Node.Quota, "", o.cluster.Names.Of(x.Name)); int64(x.Scalar) > room {
			return true
		}
	}
	return false
}

// worthBorrowing reports whether the client could use a borrowed offer of r. A framework that knows about lending can
// combine that offer with its ordinary offer on the same agent. Other frameworks, such as Spark, look at one offer at a
// time. They have to decline the ordinary offer first, and then get everything in one borrowed offer.
func (o *Offerer) worthBorrowing(c *cluster.Client, ag *cluster.Agent, r resource.Resources) bool {
	if c.Framework.Borrowing == allocator.BorrowingWanted && !o.cluster.OfferedTo(c, ag).IsZero() {
		return !r.IsEmpty()
	}
	has := func(name string) bool { return r.Amount(name) > 0 || ag.Total.Amount(name) == 0 }
	return has("cpus") && has("mem") && cluster.Enough(o.cluster.Minimum(c), r)
}
