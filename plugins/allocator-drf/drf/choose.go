package drf

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// search looks for the next client that can be offered something on an agent.
type search struct {
	*Allocator
	now   time.Time
	agent *agent
	// plain is set if quotas apply to all that is free, which includes cpus and mem. A role that may have no more of either
	// then gets no offer.
	plain   bool
	skipped bool // a client has been skipped because it had passed

	last        []string // principals that come after all others
	skippedLast bool     // one of their clients has been skipped
	askedAll    bool     // none of the others wants what is free

	reduced reduction

	client   *client
	offer    resource.Resources
	borrowed bool
}

// choose returns the next client that can be offered something on the agent, and what. Those that have passed come
// after all others. first is set unless this visit has already made an offer.
func (a *Allocator) choose(now time.Time, ag *agent, first bool) (c *client, offer resource.Resources, borrowed bool) {
	s, free := search{Allocator: a, now: now, agent: ag}, ag.available()
	s.plain = !a.quotas.isEmpty() && ordinary(free) && free.Amount("cpus") > 0 && free.Amount("mem") > 0
	switch s.runInOrder(); {
	case s.client != nil:
	case s.skipped && a.cycle.prompt && ag.declined:
		a.mark(ag)
	default:
		ag.restarts, s.askedAll = 0, true
		if clear(ag.passed); s.skipped {
			s.run()
		}
	}
	if s.askedAll && first { // later in a visit, only leftovers were refused, which doesn't count
		ag.forgive(now)
	}
	return s.client, s.offer, s.borrowed
}

// run asks the roles whose guarantee isn't met, then all others, and then those that can borrow.
func (s *search) run() {
	if s.guarantees {
		s.guarantees = false // unless it finds such a client
		s.tree.walk(s.tree.root, s.quotas.unmet, func(c *client) bool {
			s.guarantees = true
			if !c.node.quota.helps(s.agent) {
				return s.skip(c)
			}
			return s.ask(c)
		})
	}
	switch {
	case s.client != nil:
	case s.plain && (s.quotas.surplus(cpus) <= 0 || s.quotas.surplus(mem) <= 0):
		s.hold(s.agent)
	default:
		s.tree.walk(s.tree.root, s.hasRoom, s.ask)
	}
	if s.client == nil && s.quotas.lends {
		s.runBorrowed()
	}
}

// hasRoom reports whether limits may allow an offer to a client below the node.
func (s *search) hasRoom(n *node) bool {
	if s.plain && n.quota.exhausted() {
		s.hold(s.agent)
		return false
	}
	return true
}

// ask finds out what a client can be offered, unless it was already asked during this visit. It reports whether the
// search has to continue.
func (s *search) ask(c *client) bool {
	if c.visit == s.visits {
		return s.skip(c)
	}
	if s.isLast(c) {
		s.skippedLast = true
		return s.skip(c)
	}
	if s.agent.passed.has(c.slot) {
		s.skipped = true
		return s.skip(c)
	}
	c.visit = s.visits
	s.asked++
	if !s.spend(s.now, c.framework.effort, c.effort*s.agent.weight) {
		return true
	}
	v := s.fit(s.now, c, s.agent, &s.reduced)
	if work := v.extraEffort(c, s.agent); work > 0 {
		s.spend(s.now, c.framework.effort, work)
	}
	if v.capped {
		s.hold(s.agent)
	}
	if !v.resources.IsEmpty() {
		s.client, s.offer = c, v.resources
	}
	return s.client == nil
}

// skipDecliners makes this visit skip the clients that have declined all that is free. In an idle cluster, that's nearly
// all of them, and one pass over the filters is much cheaper than asking each.
func (a *Allocator) skipDecliners(now time.Time, ag *agent) {
	var checked *refusal
	var covers, coversLimited bool
	var forLimited resource.Resources
	var waiting *client // its principal has no effort left, so it won't be asked either
	for i := range ag.filters {
		f := &ag.filters[i]
		if f.refused != checked {
			if f.client == waiting || !f.holds(now) {
				continue
			}
			if !a.mayCompare(now, f, ag) {
				waiting = f.client
				continue
			}
			shared := f.refused.Contains(ag.Total.Shared())
			checked, covers, coversLimited = f.refused, shared && f.refused.Contains(ag.available()), false
			if shared && !covers && f.client.limited() {
				if forLimited.IsEmpty() {
					forLimited = ag.freeForLimited()
				}
				coversLimited = f.refused.Contains(forLimited)
			}
		}
		if f.holds(now) && (covers || coversLimited && f.client.limited()) {
			f.client.visit = a.visits
		}
	}
}
