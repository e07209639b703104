package master

import (
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"google.golang.org/protobuf/proto"
)

// subject keeps batches in order: the allocator must get the answers in the order of its proposals.
func (Allocations) subject(*Master) subject { return subject{kind: subjectAllocator} }

// handle checks the allocator's proposals and turns the good ones into offers.
func (ev Allocations) handle(m *Master) {
	batch := ev.Batch
	m.budget.Do(func() bool {
		// Proposals from an earlier generation are void.
		if !m.allocator.Ready || ev.Generation != m.allocator.Generation || len(batch) == 0 {
			return true
		}
		batch = batch[m.judge(batch):]
		return len(batch) == 0
	})
}

// judge checks proposals in order and makes offers of the valid ones. It returns how many the step's budget
// allowed, which is at least one.
func (m *Master) judge(batch []allocator.Allocation) (judged int) {
	var answers []allocator.Answer
	offers := map[string][]*mesos.Offer{}
	var order []*Framework
	for i := range batch {
		if i > 0 && (m.budget.Full() || m.budget.Room() <= len(order)) {
			break
		}
		a := &batch[i]
		o, refused := m.accept(a)
		m.budget.Weigh(a.Resources.Size() + len(refused)) // a refusal can quote all that is free
		if refused != "" {
			answers = append(answers, allocator.Answer{ID: a.ID, Refused: truncate(refused)})
			continue
		}
		answers = append(answers, allocator.Answer{ID: a.ID, OfferID: o.ID})
		f := m.frameworks.get(o.Framework)
		if len(offers[f.ID]) == 0 {
			order = append(order, f)
		}
		agent := m.agents.get(o.Agent)
		msg := offerMessage(f, agent, o, &m.executors.tree.rows)
		for range len(msg.GetExecutorIds()) / 20 { // each is only a name
			m.budget.Touch()
		}
		m.budget.Weigh(agent.offerWeight(f.ID))
		offers[f.ID] = append(offers[f.ID], msg)
	}
	m.emit(AllocatorAnswer{Generation: m.allocator.Generation, Answers: answers})
	for _, f := range order {
		m.send(f, &scheduler.Event{
			Type: scheduler.Event_OFFERS.Enum(), Offers: &scheduler.Event_Offers{Offers: offers[f.ID]},
		})
	}
	return len(answers)
}

// accept makes an offer of a proposal, or returns why it can't.
func (m *Master) accept(p *allocator.Allocation) (o *Offer, refused string) {
	f := m.frameworks.get(p.Framework)
	agent := m.agents.get(p.Agent)
	if refused := m.refusal(f, agent, p); refused != "" {
		return nil, refused
	}
	agent = m.editAgent(p.Agent)
	free := agent.asCreated(p.Resources)
	o = &Offer{ // the master's own strings compare faster than the allocator's copies
		ID: m.cfg.ID + "-O" + strconv.FormatUint(m.nextOffer, 10), Framework: f.ID, Agent: agent.ID, Role: p.Role,
		Resources: free.Allocate(p.Role), Made: m.now.Wall.UnixMilli(), since: m.now.Mono, principal: f.Principal,
	}
	if p.Borrowed {
		o.borrowed = o.Resources
	}
	m.nextOffer++
	agent.offerAs(o.Framework, free, o.Resources)
	agent.lastOffer = o.ID
	agent.editUse(f.ID).principal, o.watched = f.Principal, m.mayHoard(f, agent, o)
	m.sizeOffer(o)
	m.sizeFragments(o)
	// With two fragmented offers, a tenant could keep ports split by returning each in turn before it's checked.
	checkNow := o.tooMany || m.cfg.OfferTimeout > 0 && o.fragmented && m.rangesOverLimit[o.holder()] > 0
	m.offers.put(o)
	if checkNow {
		m.setTimer(TimerOffer, o.ID, 0)
	} else if m.cfg.OfferTimeout > 0 {
		m.setOfferTimer(o)
	}
	return o, ""
}

// setOfferTimer sets the timer for when an offer expires, or for the next check whether it hoards resources or keeps ports split.
func (m *Master) setOfferTimer(o *Offer) {
	after := o.since + m.cfg.OfferTimeout - m.now.Mono
	if o.watched {
		after = min(after, hoardingTimeout)
	}
	if o.fragmented {
		after = min(after, fragmentInterval)
	}
	m.setTimer(TimerOffer, o.ID, after)
}

// refusal returns why an allocation can't become an offer, or "" if it can.
func (m *Master) refusal(f *Framework, a *Agent, p *allocator.Allocation) string {
	switch {
	case f == nil:
		return "The framework is not known"
	case !f.HasRole(p.Role):
		return "The framework is not subscribed to the role"
	case p.Borrowed && f.Borrowing == allocator.BorrowingUnwanted:
		return "The framework does not want borrowed offers"
	case a == nil:
		return "The agent is not registered"
	case a.leaving:
		return "The agent is being removed"
	case m.hasOrphans(p.Agent, p.Framework):
		return "The agent runs tasks of another principal under the framework's id"
	case p.Resources.IsEmpty():
		return "There are no resources"
	case !p.Resources.AllocatedTo("").Equal(p.Resources):
		return "The resources are already allocated: " + p.Resources.String()
	}
	to, on := f.forAllocator(), a.forAllocator(m.region)
	to.Capabilities.GPUResources = true // the allocator decides who may use agents with GPUs
	to.Constraints = nil                // the allocator has matched them; regular expressions are too slow for this loop
	if why := allocator.Refusal(&to, p.Role, &on, p.Resources); why != "" {
		return why
	}
	if !a.Free.Contains(p.Resources) {
		return "The resources are not free: the agent has " + a.Free.String()
	}
	if a.overcommitted && !a.canCount(f.ID, p.Resources) {
		return "The framework has more on the agent than can be counted"
	}
	return ""
}

// offerMessage returns the message for the framework.
func offerMessage(f *Framework, a *Agent, o *Offer, executors *rows[Executor]) *mesos.Offer {
	parts := &struct { // one allocation
		offer      mesos.Offer
		id         mesos.OfferID
		framework  mesos.FrameworkID
		allocation mesos.Resource_AllocationInfo
	}{}
	parts.id.Value, parts.framework.Value, parts.allocation.Role = &o.ID, &o.Framework, &o.Role
	msg := &parts.offer
	msg.Id, msg.FrameworkId, msg.ExecutorIds = &parts.id, &parts.framework, executorIDs(executors, o)
	msg.Resources = wire.ToMesos(o.Resources, f.format())
	if f.Capabilities.MultiRole() {
		msg.AllocationInfo = &parts.allocation
	}
	common := a.offerParts
	msg.AgentId, msg.Hostname, msg.Url = common.GetAgentId(), common.Hostname, common.GetUrl()
	msg.Attributes, msg.Domain = common.GetAttributes(), common.GetDomain()
	if !o.borrowed.IsEmpty() {
		msg.Attributes = withBorrowedAttribute(msg.GetAttributes())
	}
	msg.Unavailability = Unavailability(a.Maintenance)
	return msg
}

// dropOffer removes an offer. Its resources stay as they are.
func (m *Master) dropOffer(o *Offer) {
	m.offers.remove(o.ID)
	m.cancelTimer(TimerOffer, o.ID)
}

// returnOffers takes back all offers of an agent or framework. rescind says whether to tell the frameworks.
func (m *Master) returnOffers(of *index[Offer], owner string, rescind bool) {
	of.each(owner, func(o *Offer) { m.returnOffer(o, rescind, nil) })
}

// returnHeld takes back the listed offers if the framework holds them.
func (m *Master) returnHeld(framework string, ids []*mesos.OfferID, filter *allocator.Filter) {
	loop.Each(m.budget, ids, func(id *mesos.OfferID) {
		if o := m.offers.get(id.GetValue()); o != nil && o.Framework == framework {
			m.returnOffer(o, false, filter)
		}
	})
}

// returnOffer takes back an offer, and ends the step if that takes long. rescind says whether to tell the framework.
func (m *Master) returnOffer(o *Offer, rescind bool, filter *allocator.Filter) {
	if !o.Resources.IsEmpty() {
		m.weighUse(m.editAgent(o.Agent), o.Framework)
	}
	m.takeBack(o, rescind, filter)
}

// takeBackFor rescinds an offer if it has some of what an operation needs. The step should also have room for the operation, or else the
// allocator could offer the resources again. So unlike returnOffer, it ends the step only after several large offers.
func (m *Master) takeBackFor(need resource.Resources, o *Offer) {
	const discount = 8
	a := m.agents.get(o.Agent)
	m.budget.Weigh((a.offerWeight(o.Framework) + need.Size()) / discount)
	if !overlap(need, o.Resources) {
		return
	}
	if a.overcommitted {
		m.budget.Weigh(a.usesSize())
	}
	m.takeBack(o, true, nil)
}

// takeBack is like returnOffer, but doesn't end the step.
func (m *Master) takeBack(o *Offer, rescind bool, filter *allocator.Filter) {
	m.dropOffer(o)
	if !o.Resources.IsEmpty() {
		m.editAgent(o.Agent).unoffer(o.Framework, o.Resources)
		m.updateAllocator(allocator.Recovered{
			Framework: o.Framework, Agent: o.Agent, Resources: o.Resources, Filter: filter, Offered: m.offeredFor(o.since),
		})
	}
	m.settleBorrowed(o.Framework, o.Agent, o.borrowed)
	if !rescind {
		return
	}
	if f := m.frameworks.get(o.Framework); f != nil {
		m.send(f, &scheduler.Event{Type: scheduler.Event_RESCIND.Enum(), Rescind: &scheduler.Event_Rescind{
			OfferId: &mesos.OfferID{Value: proto.String(o.ID)},
		}})
	}
}

// offeredFor returns the age of an offer for the allocator. It's never 0, which would mean that there was no offer.
func (m *Master) offeredFor(since time.Duration) time.Duration { return max(m.now.Mono-since, 1) }

// offerTimer rescinds an offer that has expired, hoards resources, or exceeds its principal's limit. Others are asked before the framework
// gets the resources again.
func (m *Master) offerTimer(id string) {
	switch o := m.offers.get(id); {
	case o == nil:
	case o.tooMany:
		m.returnOffer(o, true, &allocator.Filter{})
		m.budget.Do(func() bool {
			other := m.offersOf.find(o.Framework, o.kind())
			if other != nil {
				m.returnOffer(other, true, &allocator.Filter{})
			}
			return other == nil
		})
	case o.fragmented && m.keepsFragments(o):
		m.rescindFragmented(o.holder())
	case m.mayStay(o):
		m.setOfferTimer(o)
	default:
		m.returnOffer(o, true, &allocator.Filter{})
	}
}

// mayStay reports whether an offer stays valid after its timer has fired.
func (m *Master) mayStay(o *Offer) bool {
	age := m.now.Mono - o.since
	if age >= m.cfg.OfferTimeout {
		return false
	}
	return !o.watched || age < hoardingTimeout || !m.hoards(o)
}
