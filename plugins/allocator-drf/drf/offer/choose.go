package offer

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/share"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// search looks for the next client that can be offered something on an agent.
type search struct {
	*Offerer
	now   time.Time
	agent *cluster.Agent
	// plain lets the search skip any role that has reached its cpus or mem limit. It's set if the free resources
	// include cpus and mem, none of them are reserved or revocable, and no client accepts disk-only offers.
	plain   bool
	skipped bool // a client was skipped because it already declined the agent in this round

	last        []string // the principals that are asked only after all others
	skippedLast bool     // a client of one of those principals has been skipped
	askedAll    bool     // all other principals have been asked, and none wants the free resources

	reduced Reduction

	client   *cluster.Client
	offer    resource.Resources
	borrowed bool
}

// choose returns the next client that can be offered something on the agent, along with the offer. Clients that have
// already declined the agent come last. The argument first is true if this visit to the agent hasn't made an offer yet.
func (o *Offerer) choose(now time.Time, ag *cluster.Agent, first bool) (c *cluster.Client, offer resource.Resources, borrowed bool) {
	s, free := search{Offerer: o, now: now, agent: ag}, ag.Available()
	s.plain = !o.cluster.Quotas.IsEmpty() && quota.Ordinary(free) && free.Amount("cpus") > 0 && free.Amount("mem") > 0
	s.plain = s.plain && len(o.cluster.DiskOnly) == 0
	switch s.runInOrder(); {
	case s.client != nil:
	case s.skipped && o.cycle.prompt && ag.Declined:
		o.cluster.Mark(ag)
	default:
		ag.Restarts, s.askedAll = 0, true
		if clear(ag.Passed); s.skipped {
			s.run()
		}
	}
	if s.askedAll && first { // later searches offer only leftovers, so they don't reset how long principals have held the agent
		ag.Forgive(now)
	}
	return s.client, s.offer, s.borrowed
}

// run asks the roles whose guarantee isn't met, then all other roles, and finally the roles that can borrow.
func (s *search) run() {
	if s.guarantees {
		s.guarantees = false // set again below if any client is still below its guarantee
		s.cluster.Tree.Walk(s.cluster.Tree.Root, s.cluster.BelowGuarantee, func(c *cluster.Client) bool {
			s.guarantees = true
			if !c.Node.Quota.Helps(s.agent.Spare) {
				return s.skip(c)
			}
			return s.ask(c)
		})
	}
	switch {
	case s.client != nil:
	case s.plain && (s.cluster.Quotas.Surplus(vector.CPUs) <= 0 || s.cluster.Quotas.Surplus(vector.Mem) <= 0):
		s.cluster.Hold(s.agent)
	default:
		s.cluster.Tree.Walk(s.cluster.Tree.Root, s.hasRoom, s.ask)
	}
	if s.client == nil && s.cluster.Quotas.Lends {
		s.runBorrowed()
	}
}

// hasRoom returns false if the node's quota limit rules out an offer to any client below the node.
func (s *search) hasRoom(n *share.Node[cluster.Client]) bool {
	if s.plain && n.Quota.Exhausted() {
		s.cluster.Hold(s.agent)
		return false
	}
	return true
}

// ask finds out what a client can be offered, unless it was already asked during this visit. It reports whether the
// search has to continue.
func (s *search) ask(c *cluster.Client) bool {
	if c.Visit == s.visits {
		return s.skip(c)
	}
	if s.isLast(c) {
		s.skippedLast = true
		return s.skip(c)
	}
	if s.agent.Passed.Has(c.Slot) {
		s.skipped = true
		return s.skip(c)
	}
	c.Visit = s.visits
	s.cluster.Asked++
	if !s.cluster.Spend(s.now, c.Framework.Effort, c.Effort*s.agent.Weight) {
		return true
	}
	v := s.Fit(s.now, c, s.agent, &s.reduced)
	if work := v.extraEffort(c, s.agent); work > 0 {
		s.cluster.Spend(s.now, c.Framework.Effort, work)
	}
	if v.capped {
		s.cluster.Hold(s.agent)
	}
	if !v.Resources.IsEmpty() {
		s.client, s.offer = c, v.Resources
	}
	return s.client == nil
}

// BeginVisit starts a visit to an agent, whose searches for offers skip the clients that have declined all of its free resources. In an
// idle cluster, that's nearly every client, and one pass over the agent's decline filters is much cheaper than asking each client.
func (o *Offerer) BeginVisit(now time.Time, ag *cluster.Agent) {
	o.visits++
	var checked *cluster.Refusal
	var covers, coversLimited bool
	var forLimited resource.Resources
	var waiting *cluster.Client // a client whose principal has used up its effort budget, so the search won't ask it anyway
	for i := range ag.Filters {
		f := &ag.Filters[i]
		if f.Refused != checked {
			if f.Client == waiting || !f.Holds(now) {
				continue
			}
			if !o.mayCompare(now, f, ag) {
				waiting = f.Client
				continue
			}
			shared := f.Refused.Contains(ag.Total.Shared())
			checked, covers, coversLimited = f.Refused, shared && f.Refused.Contains(ag.Available()), false
			if shared && !covers && f.Client.Limited() {
				if forLimited.IsEmpty() {
					forLimited = ag.FreeForLimited()
				}
				coversLimited = f.Refused.Contains(forLimited)
			}
		}
		if f.Holds(now) && (covers || coversLimited && f.Client.Limited()) {
			f.Client.Visit = o.visits
		}
	}
}

// runInOrder is like run, but asks the principals that have wasted offers (see Agent.Wasters) only if nobody else wants the agent.
func (s *search) runInOrder() {
	s.last = s.agent.Wasters(s.now)
	if s.run(); s.client == nil && s.skippedLast && s.skipped {
		s.agent.Passed.Keep(func(slot int) bool { return s.isLast(s.cluster.Slots.Clients[slot-1]) })
		s.skipped = false
		s.run()
	}
	if s.last = nil; s.client == nil && s.skippedLast {
		s.run()
		s.askedAll = true
	}
}

func (s *search) isLast(c *cluster.Client) bool {
	return slices.Contains(s.last, c.Framework.Principal)
}

// skip charges the client's principal for the work of skipping the client. It always returns true, so the search continues.
func (s *search) skip(c *cluster.Client) bool {
	if e := c.Framework.Effort; e != nil {
		e.Enter(s.visits)
		if e.Skips++; e.Skips > cluster.FreeSkips {
			s.cluster.Spend(s.now, e, cluster.SkipEffort)
		}
	}
	return true
}

// mayCompare charges the filter's principal for comparing the filter with the agent's free resources. It returns false
// if the principal has used up its effort budget.
func (o *Offerer) mayCompare(now time.Time, f *cluster.Filter, ag *cluster.Agent) bool {
	e := f.Client.Framework.Effort
	if e == nil {
		return true
	}
	e.Enter(o.visits)
	e.Compares++
	return e.Compares <= cluster.FreeCompares || o.cluster.Spend(now, e, max(f.Refused.Bytes, ag.AvailableBytes())/cluster.CompareBytes)
}
