package master

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	allocatorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// InverseOffer asks a framework to leave an agent before planned maintenance or a drain. It never changes.
type InverseOffer struct {
	ID, Framework, Agent string
	// Machine is nil in the notice of a drain.
	Machine *registry.Machine
	// Outstanding is set until the framework has answered.
	Outstanding bool
	// Answer is the framework's latest answer about this agent and window, and At is its time. Before the first one, they are UNKNOWN
	// and when the framework was first asked.
	Answer allocatorv1.InverseOfferStatus_Status
	At     time.Time

	url    *mesos.URL
	period *mesos.Unavailability
	stream StreamID
	again  time.Duration // when to ask again, on the monotonic clock
}

// Message returns the inverse offer as it was sent.
func (o *InverseOffer) Message() *mesos.InverseOffer {
	return &mesos.InverseOffer{
		Id: &mesos.OfferID{Value: &o.ID}, Url: o.url, FrameworkId: &mesos.FrameworkID{Value: &o.Framework},
		AgentId: &mesos.AgentID{Value: &o.Agent}, Unavailability: o.period,
	}
}

// InverseOffers returns the latest inverse offer of a framework for each agent. An empty id means all frameworks.
func (s *State) InverseOffers(framework string) iter.Seq[*InverseOffer] {
	return s.inverseOffers.below(taskPrefix(framework))
}

func (o *InverseOffer) key() string { return taskKey(o.Framework, o.Agent) }

func (t *tables) initMaintenance(m *Master) {
	t.deactivations = newTable(m, func(d *Deactivation) string { return d.Agent })
	t.machines = newTable(m, (*registry.Machine).Key)
	t.scheduledAgents = newTable(m, func(id *string) string { return *id })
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

// inverseTimer updates the inverse offers of all agents that frameworks must leave. This way, offers and launches don't have to care.
// The more there are, the longer the pause until the next round.
func (m *Master) inverseTimer(string) {
	m.scheduledAgents.each("", func(id *string) {
		if a := m.agents.get(*id); !a.mustBeLeft() {
			m.scheduledAgents.remove(*id)
		} else {
			loop.Each(m.budget, slices.Clone(a.Uses), func(u Use) { m.askToLeave(u.Framework, *id) })
		}
		m.inverseOffersOn.each(*id, func(o *InverseOffer) {
			if m.isObsolete(o) {
				m.dropInverseOffer(o)
			}
		})
	})
	m.budget.Then(func() {
		if m.scheduledAgents.len() == 0 {
			m.cancelTimer(TimerInverse, "")
			return
		}
		m.setTimer(TimerInverse, "", time.Second+time.Duration(m.scheduledAgents.len()+m.inverseOffers.len())*100*time.Microsecond)
	})
}

// askToLeave sends an inverse offer, unless the framework holds one or doesn't want another yet.
func (m *Master) askToLeave(framework, agent string) {
	f, a := m.frameworks.get(framework), m.agents.get(agent)
	if f == nil || !f.Connected || !a.mustBeLeft() {
		return
	}
	o := InverseOffer{Framework: framework, Agent: agent, Machine: a.Maintenance, Answer: allocatorv1.InverseOfferStatus_UNKNOWN, At: m.now.Wall}
	if old := m.inverseOffers.get(o.key()); old != nil {
		if old.stream == f.Stream && m.now.Mono < old.again {
			return
		}
		o.Answer, o.At = old.Answer, old.At
		m.dropInverseOffer(old)
	}
	o.ID, o.Outstanding = fmt.Sprintf("%s-O%d", m.cfg.ID, m.nextOffer), true
	o.url, o.period = m.describeLeave(a)
	o.stream, o.again = f.Stream, m.now.Mono+cmp.Or(m.cfg.OfferTimeout, maxRefusal)
	m.nextOffer++
	m.inverseOffers.put(&o)
	m.send(f, &scheduler.Event{Type: scheduler.Event_INVERSE_OFFERS.Enum(), InverseOffers: &scheduler.Event_InverseOffers{
		InverseOffers: []*mesos.InverseOffer{o.Message()},
	}})
}

// keptInverseOffers is how many inverse offers an agent can have before the master drops those of frameworks that have left it.
const keptInverseOffers = 16

func (m *Master) isObsolete(o *InverseOffer) bool {
	a := m.agents.get(o.Agent)
	if !a.mustBeLeft() || a.Maintenance != o.Machine || m.frameworks.get(o.Framework) == nil {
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
