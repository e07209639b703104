package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
)

// AnnounceDrain is an operator's request to deactivate an agent and warn frameworks to leave it before a drain. The new notice replaces
// any earlier notice, and lasts until it's withdrawn or the agent is drained or reactivated. Nothing is killed at the deadline.
type AnnounceDrain struct {
	Agent   string
	Timeout time.Duration
	Reply   ReplyID
}

func (ev AnnounceDrain) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev AnnounceDrain) handle(m *Master) {
	m.inTurnIfKnown(ev.Agent, ev.Reply, func(old *Deactivation) {
		if old.DrainInfo() != nil {
			m.reply(ev.Reply, ReplyInvalid, "Agent is already draining or drained")
			return
		}
		m.deactivate(ev.Agent, registry.Deactivation{LeaveBy: m.now.Wall.Add(ev.Timeout).UnixNano()}, ev.Reply, "drain announced")
	})
}

// WithdrawDrainNotice is an operator's request to stop asking frameworks to leave an agent. The agent stays deactivated.
type WithdrawDrainNotice struct {
	Agent string
	Reply ReplyID
}

func (ev WithdrawDrainNotice) subject(*Master) subject { return agentSubject(ev.Agent) }
func (ev WithdrawDrainNotice) handle(m *Master) {
	m.inTurnIfKnown(ev.Agent, ev.Reply, func(old *Deactivation) {
		if old.NoticeDeadline() == 0 {
			m.reply(ev.Reply, ReplyOK, "")
			return
		}
		m.deactivate(ev.Agent, registry.Deactivation{}, ev.Reply, "drain notice withdrawn")
	})
}

// NoticeDeadline returns the deadline of a drain's notice in Unix nanoseconds, or 0 if there is no notice. d may be nil.
func (d *Deactivation) NoticeDeadline() int64 {
	if d == nil {
		return 0
	}
	return d.LeaveBy
}

// followDrainNotice gives, replaces or withdraws an agent's drain notice to match the deadline in a.Deactivation.
func (m *Master) followDrainNotice(a *Agent) {
	key, deadline := noticeKey(a.ID, lending.Drain, ""), a.Deactivation.NoticeDeadline()
	if deadline == 0 {
		m.withdrawNotice(key)
	} else if old := m.notices.get(key); old == nil || old.deadline.UnixNano() != deadline {
		m.giveNotice(&notice{cause: lending.Drain, agent: a.ID, deadline: time.Unix(0, deadline)})
	}
}
