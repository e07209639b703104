package master

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// InverseOffer asks a framework to leave an agent before planned maintenance, or tells it of a notice. It never changes.
type InverseOffer struct {
	ID, Framework, Agent string
	// Machine is nil unless the cause is maintenance.
	Machine *registry.Machine
	// Outstanding is set until the framework has answered.
	Outstanding bool
	// Answer is the framework's latest answer about this agent and window, and At is its time. Before the first one, they are UNKNOWN
	// and when the framework was first asked.
	Answer allocatorv1.InverseOfferStatus_Status
	At     time.Time

	notice *notice       // nil for maintenance
	left   time.Duration // until the notice's deadline, when the inverse offer was sent
	url    *mesos.URL
	format wire.Format
	stream StreamID
	again  time.Duration // when to ask again, on the monotonic clock
}

// Message returns the inverse offer as it was sent.
func (o *InverseOffer) Message() *mesos.InverseOffer {
	msg := &mesos.InverseOffer{
		Id: &mesos.OfferID{Value: &o.ID}, Url: o.url, FrameworkId: &mesos.FrameworkID{Value: &o.Framework},
		AgentId: &mesos.AgentID{Value: &o.Agent}, Unavailability: Unavailability(o.Machine),
	}
	if n := o.notice; n != nil {
		msg.Unavailability = &mesos.Unavailability{
			Start: &mesos.TimeInfo{Nanoseconds: new(n.deadline.UnixNano())}, Duration: &mesos.DurationInfo{Nanoseconds: new(int64(o.left))},
		}
		msg.Resources = wire.ToMesos(n.resources, o.format)
		msg.Url = proto.CloneOf(o.url)
		msg.Url.Query = []*mesos.Parameter{{Key: new(lending.CauseParameter), Value: new(string(n.cause))}}
	}
	return msg
}

// Cause returns why the framework is asked.
func (o *InverseOffer) Cause() lending.Cause {
	if o.notice == nil {
		return lending.Maintenance
	}
	return o.notice.cause
}

// InverseOffers returns the latest inverse offer of a framework for each agent and cause. An empty id means all frameworks.
func (s *State) InverseOffers(framework string) iter.Seq[*InverseOffer] {
	return s.inverseOffers.below(taskPrefix(framework))
}

func inverseOfferKey(framework, agent string, cause lending.Cause) string {
	return taskPrefix(framework) + taskKey(agent, string(cause))
}

func (o *InverseOffer) key() string { return inverseOfferKey(o.Framework, o.Agent, o.Cause()) }

func (t *tables) initMaintenance(m *Master) {
	t.deactivations = newTable(m, func(d *Deactivation) string { return d.Agent })
	t.machines = newTable(m, (*registry.Machine).Key)
	t.scheduledAgents = newTable(m, func(id *string) string { return *id })
	t.notices = newTable(m, (*notice).key)
	t.inverseOffers = newTable(m, (*InverseOffer).key)
	t.inverseOffersOn = newIndex(&t.inverseOffers, func(o *InverseOffer) place { return place{group: o.Agent} })
	t.inverseOffersOf = newIndex(&t.inverseOffers, func(o *InverseOffer) place { return place{o.Framework, o.ID} })
}

// watchScheduled makes inverseTimer visit an agent.
func (m *Master) watchScheduled(agent string) {
	m.scheduledAgents.put(&agent)
	if _, set := m.timers[TimerID{Kind: TimerInverse}]; !set {
		m.setTimer(TimerInverse, "", 0)
	}
}

// inverseTimer updates the inverse offers of all agents with planned maintenance or notices. This way, offers and launches don't have to care.
// The more there are, the longer the pause until the next round.
func (m *Master) inverseTimer(string) {
	m.scheduledAgents.each("", func(id *string) {
		if a := m.agents.get(*id); a != nil && a.Maintenance != nil {
			loop.Each(m.budget, slices.Clone(a.Uses), func(u Use) { m.askToLeave(u.Framework, *id, nil) })
		} else if m.notices.first(taskPrefix(*id)) == nil {
			m.scheduledAgents.remove(*id)
		}
		m.notices.each(taskPrefix(*id), m.repeatNotice)
		m.dropObsolete(*id)
	})
	m.budget.Then(func() {
		if m.scheduledAgents.len() == 0 {
			m.cancelTimer(TimerInverse, "")
			return
		}
		m.setTimer(TimerInverse, "", time.Second+time.Duration(m.scheduledAgents.len()+m.inverseOffers.len())*100*time.Microsecond)
	})
}

// askToLeave sends an inverse offer, unless the framework holds one or doesn't want another yet. n is nil for maintenance.
func (m *Master) askToLeave(framework, agent string, n *notice) {
	f, a := m.frameworks.get(framework), m.agents.get(agent)
	if f == nil || !f.Connected || a == nil || !a.sends(n) {
		return
	}
	o := InverseOffer{Framework: framework, Agent: agent, Machine: a.Maintenance, Answer: allocatorv1.InverseOfferStatus_UNKNOWN, At: m.now.Wall}
	if n != nil {
		o.Machine, o.notice, o.left, o.format = nil, n, max(n.due-m.now.Mono, 0), f.format()
	}
	if old := m.inverseOffers.get(o.key()); old != nil {
		if old.notice == n {
			if old.stream == f.Stream && m.now.Mono < old.again {
				return
			}
			o.Answer, o.At = old.Answer, old.At
		}
		m.dropInverseOffer(old)
	}
	o.ID, o.Outstanding = fmt.Sprintf("%s-O%d", m.cfg.ID, m.nextOffer), true
	o.url, o.stream, o.again = a.offerParts.GetUrl(), f.Stream, m.now.Mono+cmp.Or(m.cfg.OfferTimeout, maxRefusal)
	m.nextOffer++
	m.inverseOffers.put(&o)
	m.send(f, &scheduler.Event{Type: scheduler.Event_INVERSE_OFFERS.Enum(), InverseOffers: &scheduler.Event_InverseOffers{
		InverseOffers: []*mesos.InverseOffer{o.Message()},
	}})
}

// sends reports whether the agent's frameworks get inverse offers for a notice, or for maintenance if n is nil. The maintenance schedule
// replaces a drain's notice, because that is where a drain announces itself to frameworks that don't understand notices.
func (a *Agent) sends(n *notice) bool {
	if n == nil {
		return a.Maintenance != nil
	}
	return n.cause != lending.Drain || a.Maintenance == nil
}

// keptInverseOffers is how many inverse offers an agent can have before the master drops those of frameworks that have left it.
const keptInverseOffers = 16

// dropObsolete drops an agent's inverse offers that have lost their reason. It may continue in later steps.
func (m *Master) dropObsolete(agent string) {
	m.inverseOffersOn.each(agent, func(o *InverseOffer) {
		if m.isObsolete(o) {
			m.dropInverseOffer(o)
		}
	})
}

func (m *Master) isObsolete(o *InverseOffer) bool {
	a := m.agents.get(o.Agent)
	switch {
	case a == nil || !a.sends(o.notice) || m.frameworks.get(o.Framework) == nil:
		return true
	case o.notice == nil && a.Maintenance != o.Machine:
		return true
	case o.notice != nil && m.notices.get(o.notice.key()) != o.notice:
		return true
	}
	_, uses := slices.BinarySearchFunc(a.Uses, o.Framework, compareUse)
	return !uses && (m.inverseOffersOn.size(a.ID) > keptInverseOffers || o.Outstanding && m.now.Mono >= o.again)
}

// dropInverseOffer forgets an inverse offer, and rescinds it if the framework holds it.
func (m *Master) dropInverseOffer(o *InverseOffer) {
	m.inverseOffers.remove(o.key())
	if f := m.frameworks.get(o.Framework); f != nil && o.Outstanding && f.Stream == o.stream {
		m.send(f, &scheduler.Event{Type: scheduler.Event_RESCIND_INVERSE_OFFER.Enum(), RescindInverseOffer: &scheduler.Event_RescindInverseOffer{
			InverseOfferId: &mesos.OfferID{Value: &o.ID},
		}})
	}
}

// inverseAnswer is ACCEPT_INVERSE_OFFERS or DECLINE_INVERSE_OFFERS.
type inverseAnswer interface {
	GetInverseOfferIds() []*mesos.OfferID
	GetFilters() *mesos.Filters
}

// answerInverseOffers records an answer for operators. It ignores inverse offers that the framework doesn't hold.
func (m *Master) answerInverseOffers(f *Framework, call inverseAnswer, answer allocatorv1.InverseOfferStatus_Status) {
	loop.Each(m.budget, call.GetInverseOfferIds(), func(id *mesos.OfferID) {
		if held := m.inverseOffersOf.find(f.ID, id.GetValue()); held != nil && held.Outstanding {
			o := *held
			o.Outstanding, o.Answer, o.At, o.again = false, answer, m.now.Wall, m.now.Mono+m.filter(call.GetFilters()).Refuse
			m.inverseOffers.put(&o)
		}
	})
}
