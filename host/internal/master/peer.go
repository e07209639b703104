package master

import (
	"bytes"
	"fmt"
)

// The agents of a peer have one budget, Config.MaxAgentBytes, for everything that the master keeps for them: what they have
// registered, registrations that are on their way, and messages that wait. Two things may exceed it by a fixed share, so that
// they can't keep an agent from registering.
const (
	waitingShare = 8
	pastShare    = 16 // completed tasks
)

// usedBy returns how much of its budget a peer uses.
func (m *Master) usedBy(peer string) int { return m.present(holder{aPeer, peer}) + m.incoming[peer] }

// checkPeer returns an error if the agents that share limits may not use that much more memory.
func (m *Master) checkPeer(peer string, more int) error {
	if peer == "" || more <= 0 {
		return nil
	}
	used := m.usedBy(peer)
	if used+more <= m.cfg.MaxAgentBytes {
		return nil
	}
	return fmt.Errorf("the agents that connect as %q take %d MB of the %d MB of the master's memory that they may use, and this one needs %d MB more: "+
		"give each agent its own certificate, or raise max_agents_per_certificate in the master's configuration",
		peer, used>>20, m.cfg.MaxAgentBytes>>20, (more+1<<20-1)>>20)
}

// chargePeer charges a peer for something that belongs to none of its agents. Agents without a peer have no limit.
func (m *Master) chargePeer(peer string, size int) {
	if peer != "" {
		m.charge(m.account(holder{aPeer, peer}, nil), size, 0)
	}
}

// hasTooMuchPast reports whether an account belongs to an agent whose peer is over its limit for completed tasks.
func (m *Master) hasTooMuchPast(a *account) bool {
	return a.shared != nil && a.shared.name != "" && a.shared.past > m.cfg.MaxAgentBytes/pastShare
}

// addTo adds to a peer's number, and drops it once it is 0.
func addTo[K comparable](sizes map[K]int, key K, size int) {
	if size == 0 {
		return
	}
	if sizes[key] += size; sizes[key] == 0 {
		delete(sizes, key)
	}
}

// hold counts more of a connection's registration as incoming, or less.
func (m *Master) hold(c *conn, size int) {
	c.held += size
	addTo(m.incoming, c.peer, size)
}

// release stops counting a connection's registration as incoming, because the master is done with it. The connection
// may have ended, or be nil.
func (m *Master) release(c *conn) {
	if c == nil {
		return
	}
	if c.refersTo != nil {
		c.refersTo.returning, c.refersTo = nil, nil
	}
	m.hold(c, -c.held)
}

// chargeReported charges for a task or an executor, or removes the charge if n is -1. If a registration may still refer to it,
// the registration pays from then on.
func (m *Master) chargeReported(a *account, size, n int) {
	if m.charge(a, n*size, 0); n < 0 && a.returning != nil {
		m.hold(a.returning, size)
	}
}

const (
	// referenceSize is the memory for a task or an executor in a report, without its description, resources and statuses.
	referenceSize = 512
	// maxDiscounted is more tasks and executors than an agent puts into one chunk.
	maxDiscounted = 4096
)

// discount makes a chunk refer to the tasks and executors that its agent already pays for, instead of holding copies. Otherwise an
// agent that uses more than half of the budget could never reconnect. Only one connection of an agent gets this at a time.
func (m *Master) discount(c *conn, agent string, chunk *report) {
	own := m.accounts[holder{anAgent, agent}]
	if own == nil || own.shared.name != c.peer || own.returning != nil && own.returning != c || c.refersTo != nil && c.refersTo != own ||
		len(chunk.tasks)+len(chunk.executors) > maxDiscounted {
		return
	}
	own.returning, c.refersTo = c, own
	for _, rt := range chunk.tasks {
		t := m.tasks.tree.get(taskKey(rt.framework, rt.task))
		if t == nil || t.account != own || !bytes.Equal(t.Encoded, rt.encoded) || !t.Resources.Equal(rt.resources) {
			continue
		}
		if rt.sameStatuses = bytes.Equal(t.statuses, rt.statuses); rt.sameStatuses {
			rt.statuses = nil
		}
		rt.encoded, rt.resources = t.Encoded, t.Resources
		size := referenceSize + len(rt.framework) + len(rt.task) + len(rt.agent) + len(rt.statuses)
		chunk.size, rt.size = chunk.size+size-rt.size, size
	}
	for i := range chunk.executors {
		re := &chunk.executors[i]
		if e := m.executors.tree.get(executorKey(re.Framework, agent, re.ID)); e != nil && e.account == own &&
			bytes.Equal(e.Encoded, re.Encoded) && e.Resources.Equal(re.Resources) {
			re.Encoded, re.Resources = e.Encoded, e.Resources
			chunk.size += referenceSize + len(re.Framework) + len(re.ID) - reportedSize(e.Encoded, e.Resources)
		}
	}
}
