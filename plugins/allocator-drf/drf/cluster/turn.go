package cluster

import "time"

// The framework with the smallest share is asked first. If it declines an agent, it has "passed", and isn't offered that
// agent again until all the others have been asked. On its own, that rule would make frameworks take turns regardless of
// their weights. So the order restarts whenever a task starts or ends on the agent. But a busy agent could restart so
// often that it never reaches the last frameworks, so after too many restarts it must "go around" to all of them.

// restartsEach, times the number of frameworks, limits how often an agent's offers may start over from the smallest share.
const restartsEach = 16

// slots assigns small numbers to the clients that Pass was called for, so that each agent's Passed set needs only one
// bit per client. That matters because a principal can make thousands of clients decline every agent.
type slots struct {
	Clients []*Client // slot n belongs to Clients[n-1]
	free    []int
}

// Pass records that a client has had its chance at an agent, usually by declining it. The other clients are offered that agent first.
func (s *slots) Pass(ag *Agent, c *Client) {
	if c.Slot == 0 {
		if len(s.free) == 0 {
			s.Clients = append(s.Clients, nil)
			s.free = append(s.free, len(s.Clients))
		}
		c.Slot, s.free = s.free[len(s.free)-1], s.free[:len(s.free)-1]
		s.Clients[c.Slot-1] = c
	}
	ag.Passed.set(c.Slot, true)
}

// release clears the clients' bits in each agent's Passed, and frees their slots.
func (s *slots) release(agents []*Agent, clients []*Client) {
	var all bits
	for _, c := range clients {
		if c.Slot != 0 {
			all.set(c.Slot, true)
			s.Clients[c.Slot-1], s.free, c.Slot = nil, append(s.free, c.Slot), 0
		}
	}
	for i, word := range all { // clear 64 bits at a time, because there may be many clients and many agents
		if word == 0 {
			continue
		}
		for _, ag := range agents {
			if i < len(ag.Passed) {
				ag.Passed[i] &^= word
			}
		}
	}
}

// mustGoAround reports whether the agent must be offered to every client before any client gets it again.
func (st *State) mustGoAround(ag *Agent) bool { return ag.Restarts > restartsEach*len(st.Frameworks) }

// startOver clears ag.Passed, so that the client with the smallest share is asked first again. It does nothing if mustGoAround is true.
func (st *State) startOver(now time.Time, ag *Agent) {
	if !st.mustGoAround(ag) {
		ag.Restarts++
		clear(ag.Passed)
		ag.Forgive(now)
	}
}

// Each framework gets its own turn on an agent, so a tenant could hog the agent by running many frameworks. The allocator therefore
// also tracks how long a principal's offers have kept the agent from others. Past a limit, all of that principal's frameworks come
// last on the agent. Frameworks that answer promptly never reach the limit, so only their shares decide their order.

const (
	// TurnCost is the extra time charged for each unused offer, because the agent may not be offered again until the next allocation.
	TurnCost = time.Second
	// MaxRound is how long a principal's offers may hold an agent. After that, all other principals are asked first.
	MaxRound = 16 * TurnCost
	// grace is how long a principal may hold an agent's offers without using them. After that, the principal comes last
	// on that agent. Time spent without offers is subtracted from the time held.
	grace = 10 * time.Second
)

// waste tracks how long a principal has held offers on an agent without using them.
type waste struct {
	round time.Duration // time wasted since all other principals were last asked, or since a task started or ended
	// until is when the principal's wasted time drops back to zero. That time shrinks by one second for each second
	// in which the principal holds no offers. Unlike the round field, it isn't reset when a task starts.
	until time.Time
	last  bool // the principal has exceeded grace, so it's asked last until its wasted time drops to zero
}

// Wasted records that all or part of an offer came back unused. An empty principal is ignored, because there's only one tenant then.
func (a *Agent) Wasted(now time.Time, principal string, offered time.Duration) {
	if principal == "" || offered <= 0 {
		return
	}
	if a.wastes == nil {
		a.wastes = make(map[string]waste)
	}
	w := a.wastes[principal]
	// Cap the time carried over from earlier offers. Otherwise, it would pile up on an agent that nobody else wants.
	left := min(max(w.until.Sub(now.Add(-offered)), 0), grace)
	w.round += offered + TurnCost
	if until := now.Add(left + offered); !w.last || until.After(w.until) { // a quick answer doesn't shorten an existing penalty
		w.until, w.last = until, left+offered > grace
	}
	a.wastes[principal] = w
}

// Wasters returns the principals that have held the agent's offers for too long without using them, and so are asked last.
func (a *Agent) Wasters(now time.Time) (principals []string) {
	for principal, w := range a.wastes {
		if w.round >= MaxRound || w.last && w.until.After(now) {
			principals = append(principals, principal)
		}
	}
	return principals
}

// Forgive resets the time that counts toward MaxRound, for all principals.
func (a *Agent) Forgive(now time.Time) {
	for principal, w := range a.wastes {
		if w.until.After(now.Add(-grace)) { // keep the entry, because it may still count toward an outstanding offer
			a.wastes[principal] = waste{until: w.until, last: w.last}
		} else {
			delete(a.wastes, principal)
		}
	}
}
