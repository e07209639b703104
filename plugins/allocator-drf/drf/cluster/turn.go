package cluster

import "time"

// The framework with the smallest share is asked first. If it declines an agent, it has "passed": all other frameworks
// are asked before it gets that agent again. When a task starts or ends on the agent, the order starts over by share.
// Otherwise, frameworks would just take turns, regardless of their weights. But a busy agent might then never reach the
// last frameworks, so now and then it must go around to all of them without starting over.

// restartsEach, times the number of frameworks, is how often an agent may start over before it must go around to all of them.
const restartsEach = 16

// slots assigns small numbers to the clients that have passed, so that an agent needs only one bit per client. That
// matters because a principal can make thousands of clients pass on every agent.
type slots struct {
	Clients []*Client // the client of slot n is at n-1
	free    []int
}

// Pass moves a client behind all other clients in the order for the agent.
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

// release forgets that the clients have passed on the agents, and frees their slots.
func (s *slots) release(agents []*Agent, clients []*Client) {
	var all bits
	for _, c := range clients {
		if c.Slot != 0 {
			all.set(c.Slot, true)
			s.Clients[c.Slot-1], s.free, c.Slot = nil, append(s.free, c.Slot), 0
		}
	}
	for i, word := range all { // 64 at a time, because there may be many clients and many agents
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

// startOver lets the shares decide again who gets the agent.
func (st *State) startOver(now time.Time, ag *Agent) {
	if !st.mustGoAround(ag) {
		ag.Restarts++
		clear(ag.Passed)
		ag.Forgive(now)
	}
}

// Each framework gets its own turn on an agent, and a tenant can have any number of frameworks. So the allocator also counts
// how long a principal's offers have kept the agent from others. If that's too long, all of the principal's frameworks come
// last on that agent. Frameworks that answer promptly never reach this limit, so only their shares decide their order.

const (
	// TurnCost is added to the age of an unused offer, because the next offer may have to wait for the interval.
	TurnCost = time.Second
	// MaxRound is how long a principal's offers may hold an agent. After that, all other principals are asked first.
	MaxRound = 16 * TurnCost
	// grace is how much longer a principal may hold an agent's offers than it goes without them, before it comes last.
	grace = 10 * time.Second
)

// waste is how long a principal has been offered resources of an agent without using them.
type waste struct {
	round time.Duration // since all others were asked, or a task started or ended
	// until is when the principal will have gone without offers for as long as it held them. Unlike round, it survives a task's start.
	until time.Time
	last  bool // it has exceeded grace, and comes last until then
}

// Wasted records that an offer, or the rest of one, came back unused. It does nothing without a principal: there's only one tenant then.
func (a *Agent) Wasted(now time.Time, principal string, offered time.Duration) {
	if principal == "" || offered <= 0 {
		return
	}
	if a.wastes == nil {
		a.wastes = make(map[string]waste)
	}
	w := a.wastes[principal]
	// Carry over at most grace from earlier offers. Otherwise, the time would pile up on an agent that nobody else wants.
	left := min(max(w.until.Sub(now.Add(-offered)), 0), grace)
	w.round += offered + TurnCost
	if until := now.Add(left + offered); !w.last || until.After(w.until) { // a quick answer doesn't shorten the time in last place
		w.until, w.last = until, left+offered > grace
	}
	a.wastes[principal] = w
}

// Wasters returns the principals that come last on the agent.
func (a *Agent) Wasters(now time.Time) (principals []string) {
	for principal, w := range a.wastes {
		if w.round >= MaxRound || w.last && w.until.After(now) {
			principals = append(principals, principal)
		}
	}
	return principals
}

// Forgive starts a new round for all principals.
func (a *Agent) Forgive(now time.Time) {
	for principal, w := range a.wastes {
		if w.until.After(now.Add(-grace)) { // it may still count for an offer that is out
			a.wastes[principal] = waste{until: w.until, last: w.last}
		} else {
			delete(a.wastes, principal)
		}
	}
}
