package drf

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
	clients []*client // the client of slot n is at n-1
	free    []int
}

// pass puts all other clients before this one on the agent.
func (s *slots) pass(ag *agent, c *client) {
	if c.slot == 0 {
		if len(s.free) == 0 {
			s.clients = append(s.clients, nil)
			s.free = append(s.free, len(s.clients))
		}
		c.slot, s.free = s.free[len(s.free)-1], s.free[:len(s.free)-1]
		s.clients[c.slot-1] = c
	}
	ag.passed.set(c.slot, true)
}

// release forgets that the clients have passed on the agents, and frees their slots.
func (s *slots) release(agents []*agent, clients []*client) {
	var all bits
	for _, c := range clients {
		if c.slot != 0 {
			all.set(c.slot, true)
			s.clients[c.slot-1], s.free, c.slot = nil, append(s.free, c.slot), 0
		}
	}
	for i, word := range all { // 64 at a time, because there may be many clients and many agents
		if word == 0 {
			continue
		}
		for _, ag := range agents {
			if i < len(ag.passed) {
				ag.passed[i] &^= word
			}
		}
	}
}

// mustGoAround reports whether each client gets only one offer of the agent until all have had theirs.
func (a *Allocator) mustGoAround(ag *agent) bool { return ag.restarts > restartsEach*len(a.frameworks) }

// startOver lets the shares decide again who gets the agent.
func (a *Allocator) startOver(now time.Time, ag *agent) {
	if !a.mustGoAround(ag) {
		ag.restarts++
		clear(ag.passed)
		ag.forgive(now)
	}
}
