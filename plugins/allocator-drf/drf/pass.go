package drf

import "time"

// A framework that uses little comes first. If it declines an agent, all others are asked before it gets that agent
// again. When a task starts or ends there, the shares decide anew; otherwise frameworks would just take turns, whatever
// their weights. That could keep a busy agent from ever reaching the last frameworks, so now and then it goes around
// once in any case.

// restartsEach is how often, for each framework in the cluster, an agent may start over before it has to go around.
const restartsEach = 16

// pass puts all other clients before this one.
func (a *agent) pass(c *client) {
	if a.passed == nil {
		a.passed = make(map[*client]bool)
	}
	a.passed[c], c.passed = true, true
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
