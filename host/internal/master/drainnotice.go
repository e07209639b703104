package master

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// AnnounceDrain is an operator's request to deactivate an agent, and to ask frameworks to leave it before a drain. It replaces an earlier
// notice. Nothing is killed at the deadline: the notice holds until the agent is drained or reactivated, or until it's withdrawn.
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

// mustBeLeft reports whether frameworks are asked to leave the agent. a may be nil.
func (a *Agent) mustBeLeft() bool {
	return a != nil && (a.Maintenance != nil || a.Deactivation.NoticeDeadline() != 0)
}

// followDrainNotice starts, replaces or ends the inverse offers for an agent's notice. before is the agent's previous deactivation.
func (m *Master) followDrainNotice(a *Agent, before *Deactivation) {
	if a.Maintenance == nil && before.NoticeDeadline() != a.Deactivation.NoticeDeadline() {
		m.inverseOffersOn.each(a.ID, m.dropInverseOffer)
	}
	if a.Deactivation.NoticeDeadline() != 0 {
		m.watchScheduled(a.ID)
	}
}

// describeLeave returns the URL and the time for an inverse offer of an agent that mustBeLeft. The maintenance schedule comes before a
// drain's notice, because that is where a drain announces itself to frameworks that don't understand notices.
func (m *Master) describeLeave(a *Agent) (*mesos.URL, *mesos.Unavailability) {
	if a.Maintenance != nil {
		return a.offerParts.GetUrl(), Unavailability(a.Maintenance)
	}
	url, deadline := proto.CloneOf(a.offerParts.GetUrl()), a.Deactivation.NoticeDeadline()
	url.Query = append(url.Query, &mesos.Parameter{Key: new(lending.CauseParameter), Value: new(string(lending.Drain))})
	return url, &mesos.Unavailability{
		Start:    &mesos.TimeInfo{Nanoseconds: &deadline},
		Duration: &mesos.DurationInfo{Nanoseconds: new(max(0, deadline-m.now.Wall.UnixNano()))},
	}
}
