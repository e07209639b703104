package cluster

import "time"

// A framework that uses little comes first. If it declines an agent, all others are asked before it gets that agent
// again. When a task starts or ends there, the shares decide anew; otherwise frameworks would just take turns, whatever
// their weights. That could keep a busy agent from ever reaching the last frameworks, so now and then it goes around
// once in any case.

// restartsEach is how often, for each framework in the cluster, an agent may start over before it has to go around.
const restartsEach = 16

// slots gives small numbers to the clients that have passed. A principal can make thousands of clients pass on every agent, so
// an agent keeps only a bit for each.
type slots struct {
	Clients []*Client // the client of slot n is at n-1
	free    []int
}

// Pass puts all other clients before this one on the agent.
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

// mustGoAround reports whether each client gets only one offer of the agent until all have had theirs.
func (st *State) mustGoAround(ag *Agent) bool { return ag.Restarts > restartsEach*len(st.Frameworks) }

// startOver lets the shares decide again who gets the agent.
func (st *State) startOver(now time.Time, ag *Agent) {
	if !st.mustGoAround(ag) {
		ag.Restarts++
		clear(ag.Passed)
		ag.Forgive(now)
	}
}

// Each framework gets its own turn on an agent, and a tenant can have any number of frameworks. So the allocator also counts how
// long a principal's offers have kept the agent from others. If that's too long, all of its frameworks come last there. Frameworks
// that answer promptly never get that far, so their shares alone decide.

const (
	// TurnCost is added to the age of an unused offer, because the next offer may have to wait for the interval.
	TurnCost = time.Second
	// MaxRound is how long a principal's offers may keep an agent before all others are asked.
	MaxRound = 16 * TurnCost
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

// Wasted counts an offer, or the rest of one, that has come back unused. Without authentication, all frameworks are the same tenant.
func (a *Agent) Wasted(now time.Time, principal string, offered time.Duration) {
	if principal == "" || offered <= 0 {
		return
	}
	if a.wastes == nil {
		a.wastes = make(map[string]waste)
	}
	w := a.wastes[principal]
	// What is left from earlier offers counts only up to grace. It would pile up on an agent that nobody else wants.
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
