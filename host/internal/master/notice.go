package master

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// notice asks frameworks to give up resources on an agent by a deadline, for example before a drain. Frameworks receive
// it as inverse offers. A notice exists only on the leader, and is immutable.
type notice struct {
	cause lending.Cause
	agent string
	// framework is empty if the notice is for all frameworks that use the agent.
	framework string
	deadline  time.Time
	// resources is what the framework should give back. It's empty if the framework should leave the agent.
	resources resource.Resources

	// loans maps the name of each loan that's due at the deadline to the loan's number. owner is the role that needs the resources.
	loans map[string]uint64
	owner string

	due time.Duration // the deadline on the monotonic clock; giveNotice sets it
}

func noticeKey(agent string, cause lending.Cause, framework string) string {
	return taskPrefix(agent) + taskKey(string(cause), framework)
}

func (n *notice) key() string { return noticeKey(n.agent, n.cause, n.framework) }

// giveNotice sends a notice's inverse offers, and repeats them until the notice is withdrawn or its agent is removed.
// It replaces any notice with the same key.
func (m *Master) giveNotice(n *notice) {
	n.due = m.now.Mono + min(max(n.deadline.Sub(m.now.Wall), 0), maxRefusal)
	m.notices.put(n)
	m.watchScheduled(n.agent)
	m.announce(n)
}

// withdrawNotice forgets a notice, if there is one, and rescinds its inverse offers.
func (m *Master) withdrawNotice(key string) {
	n := m.notices.remove(key)
	if n == nil {
		return
	}
	m.cancelTimer(TimerTakeBack, key)
	if n.framework == "" {
		m.dropObsolete(n.agent)
	} else if o := m.inverseOffers.get(inverseOfferKey(n.framework, n.agent, n.cause)); o != nil {
		m.dropInverseOffer(o)
	}
}

// announce sends a notice's inverse offers to the affected frameworks that don't have one yet.
func (m *Master) announce(n *notice) {
	ask := func(framework string) {
		if m.notices.get(n.key()) == n { // the notice may have been withdrawn between two steps
			m.askToLeave(framework, n.agent, n)
		}
	}
	if n.framework != "" {
		ask(n.framework)
	} else if a := m.agents.get(n.agent); a != nil {
		loop.Each(m.budget, slices.Clone(a.Uses), func(u Use) { ask(u.Framework) })
	}
}

// repeatNotice announces a notice again. It withdraws the notice if the agent is gone, or the borrowed resources have been returned.
func (m *Master) repeatNotice(n *notice) {
	if m.agents.get(n.agent) == nil || n.cause == lending.TakeBack && !m.hasLoans(n) {
		m.withdrawNotice(n.key())
		return
	}
	m.announce(n)
}
