package drf

import (
	"slices"
	"time"
)

// Each framework gets its own turn on an agent, and a tenant can have any number of frameworks. So the allocator also counts how
// long a principal's offers have kept the agent from others. If that's too long, all of its frameworks come last there. Frameworks
// that answer promptly never get that far, so their shares alone decide.

const (
	// turnCost is added to the age of an unused offer, because the next offer may have to wait for the interval.
	turnCost = time.Second
	// maxRound is how long a principal's offers may keep an agent before all others are asked.
	maxRound = 16 * turnCost
	// A principal may hold an agent's offers for up to grace longer than it goes without them.
	grace = 10 * time.Second
)

// waste is how long a principal has been offered resources of an agent without using them.
type waste struct {
	round time.Duration // since all others were asked, or a task started or ended
	// until is when the principal will have gone without offers for as long as it held them. Starting a task resets round, but not this.
	until time.Time
	last  bool // it has exceeded grace, and comes last until then
}

// wasted counts an offer, or the rest of one, that has come back unused. Without authentication, all frameworks are the same tenant.
func (a *agent) wasted(now time.Time, principal string, offered time.Duration) {
	if principal == "" || offered <= 0 {
		return
	}
	if a.wastes == nil {
		a.wastes = make(map[string]waste)
	}
	w := a.wastes[principal]
	// What is left from earlier offers counts only up to grace. It would pile up on an agent that nobody else wants.
	left := min(max(w.until.Sub(now.Add(-offered)), 0), grace)
	w.round += offered + turnCost
	if until := now.Add(left + offered); !w.last || until.After(w.until) { // a quick answer doesn't shorten the time in last place
		w.until, w.last = until, left+offered > grace
	}
	a.wastes[principal] = w
}

// wasters returns the principals that come last on the agent.
func (a *agent) wasters(now time.Time) (principals []string) {
	for principal, w := range a.wastes {
		if w.round >= maxRound || w.last && w.until.After(now) {
			principals = append(principals, principal)
		}
	}
	return principals
}

// forgive starts a new round for all principals.
func (a *agent) forgive(now time.Time) {
	for principal, w := range a.wastes {
		if w.until.After(now.Add(-grace)) { // it may still count for an offer that is out
			a.wastes[principal] = waste{until: w.until, last: w.last}
		} else {
			delete(a.wastes, principal)
		}
	}
}

func (s *search) isLast(c *client) bool { return slices.Contains(s.last, c.framework.Principal) }

// runInOrder is like run, but asks the principals that come last only if nobody else wants the agent.
func (s *search) runInOrder() {
	s.last = s.agent.wasters(s.now)
	if s.run(); s.client == nil && s.skippedLast && s.skipped {
		s.agent.passed.keep(func(slot int) bool { return s.isLast(s.slots.clients[slot-1]) })
		s.skipped = false
		s.run()
	}
	if s.last = nil; s.client == nil && s.skippedLast {
		s.run()
		s.askedAll = true
	}
}
