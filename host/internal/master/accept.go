package master

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// maxOffers limits how many offers one ACCEPT may combine. They are taken in one step.
	maxOffers = 200
	// offerCost is how many objects taking an offer touches: the offer, two indexes and a timer.
	offerCost = 4
)

// acceptance is an ACCEPT in progress. It carries out the operations in order, each on what is left of the
// offers. If that takes several steps, what is left becomes an offer again in between, so that the accounting
// stays correct. If the agent is lost in the meantime, so is this offer, and the remaining tasks fail because
// it is no longer valid.
type acceptance struct {
	m       *Master
	f       *Framework
	call    *scheduler.Call_Accept
	caller  []byte
	denied  []Denial // not applied yet
	trusted map[*mesos.TaskInfo]runas.Trusts
	// op and part are the indexes of the next operation and of its next part. begun is that operation once it has begun.
	op, part int
	begun    operation

	// wrong says what is wrong with the offers. If it isn't empty, all operations fail.
	wrong string
	agent *Agent
	role  string
	left  resource.Resources // allocated to role
	// borrowed is the sum of the borrowed offers, and borrowedLeft is their part of left.
	borrowed, borrowedLeft resource.Resources
	// held is the id of the offer that holds what is left between steps.
	held string
	// offered is when the latest of the offers was made.
	offered int64
	// since is when the oldest was made, on the monotonic clock.
	since time.Duration

	failed failedOperations
}

// acceptOffers handles ACCEPT. All offers must be from one agent and for one role. The operations use their
// resources in order, and what is left becomes free.
func (m *Master) acceptOffers(f *Framework, x acceptance) {
	cost := offerCost * min(len(x.call.GetOfferIds()), maxOffers)
	if m.budget.Fits(cost) {
		m.beginAccept(f, x)
		return
	}
	m.budget.Until(func() bool { return m.budget.Fits(cost) })
	later := x // allocates memory only if the ACCEPT has to wait
	m.budget.Then(func() {
		if f := m.frameworks.get(f.ID); f != nil {
			m.beginAccept(f, later)
		}
	})
}

func (m *Master) beginAccept(f *Framework, x acceptance) {
	if len(x.call.GetOperations()) == 0 {
		m.count(countDeclineOffers)
	}
	x.m, x.f = m, f
	x.takeOffers()
	if !x.operate() {
		rest := x // allocates memory only if the ACCEPT takes several steps
		m.budget.Do(rest.resume)
	}
}

// takeOffers combines the offers. If something is wrong with them, no operation is carried out, and the valid
// offers are returned.
func (x *acceptance) takeOffers() {
	ids := x.call.GetOfferIds()
	if len(ids) > maxOffers {
		x.wrong = fmt.Sprintf("%d offers exceed the limit of %d for one ACCEPT", len(ids), maxOffers)
		x.m.returnHeld(x.f.ID, ids, nil)
		return
	}
	offers, err := x.m.checkOffers(x.f, ids)
	if err != nil {
		x.wrong = truncate(err.Error())
		x.m.returnHeld(x.f.ID, ids, nil)
		return
	}
	x.agent, x.role, x.held = x.m.editAgent(offers[0].Agent), offers[0].Role, offers[0].ID
	if !x.agent.Active { // its offers are being taken back
		x.wrong = noLongerValid(x.held)
		return
	}
	x.since = offers[0].since
	for _, o := range offers {
		x.m.dropOffer(o)
		x.offered, x.since = max(x.offered, o.Made), min(x.since, o.since)
	}
	x.left = resource.Sum(offers, func(o **Offer) resource.Resources { return (*o).Resources })
	x.borrowed = resource.Sum(offers, func(o **Offer) resource.Resources { return (*o).borrowed })
	x.borrowedLeft = x.borrowed
}

// checkOffers returns the offers in the list, or an error if the list is invalid.
func (m *Master) checkOffers(f *Framework, ids []*mesos.OfferID) ([]*Offer, error) {
	var held []*Offer
	var wrong offerErrors
	for _, id := range ids {
		o := m.offers.get(id.GetValue())
		switch {
		case o == nil || o.Framework != f.ID:
			wrong.add(noLongerValid(id.GetValue()))
		case slices.Contains(held, o): // cheap: there are at most maxOffers
			wrong.add("Duplicate offer " + o.ID + " in offer list")
		default:
			held = append(held, o)
		}
	}
	if wrong.count > 0 {
		return nil, errors.New(wrong.text())
	}
	if len(held) == 0 {
		return nil, mesosErrorf("No offers specified")
	}
	for _, o := range held[1:] {
		if o.Agent != held[0].Agent {
			return nil, mesosErrorf("Aggregated offers must belong to one single agent. Offer %s uses agent %s and offer %s uses agent %s",
				held[0].ID, held[0].Agent, o.ID, o.Agent)
		}
		if o.Role != held[0].Role {
			return nil, mesosErrorf("Aggregated offers must be allocated to the same role. Offer %s uses role '%s' and offer %s uses role '%s'",
				held[0].ID, held[0].Role, o.ID, o.Role)
		}
	}
	return held, nil
}

// offerErrors collects what is wrong with offers. Each task of an ACCEPT gets the text, so it includes only the first
// few.
type offerErrors struct {
	count int
	first [3]string
}

func (e *offerErrors) add(text string) {
	if e.count < len(e.first) {
		e.first[e.count] = text
	}
	e.count++
}

func noLongerValid(offer string) string { return "Offer " + offer + " is no longer valid" }

// text returns the errors, one per line.
func (e *offerErrors) text() string {
	text := strings.Join(e.first[:min(e.count, len(e.first))], "\n")
	if more := e.count - len(e.first); more > 0 {
		text += fmt.Sprintf("\nand %d more", more)
	}
	return text
}

// operate carries out operations until the step's budget is used up. It reports whether all are done.
func (x *acceptance) operate() (done bool) {
	for x.op < len(x.call.GetOperations()) {
		if !x.nextFits() {
			x.pause()
			return false
		}
		x.next()
		if x.m.budget.Full() && x.op < len(x.call.GetOperations()) {
			x.pause()
			return false
		}
	}
	x.m.logFailed(x.f, x.failed)
	if !x.left.IsEmpty() {
		x.agent.unoffer(x.f.ID, x.left)
		x.m.updateAllocator(allocator.Recovered{
			Framework: x.f.ID, Agent: x.agent.ID, Resources: x.left, Filter: x.m.filter(x.call.GetFilters()),
			Offered: x.m.offeredFor(x.since),
		})
	}
	if x.wrong == "" { // otherwise, the offers are settled when they're taken back
		x.m.settleBorrowed(x.f.ID, x.agent.ID, x.borrowed)
	}
	return true
}

// nextFits reports whether the step has room for the next part. A task group is launched in one piece.
func (x *acceptance) nextFits() bool {
	n := len(x.call.GetOperations()[x.op].GetLaunchGroup().GetTaskGroup().GetTasks())
	return x.begun != nil || n == 0 || x.m.budget.Fits(launchCost*(1+min(n, maxGroup)))
}

// pause turns what is left into an offer until the next step.
func (x *acceptance) pause() {
	if x.wrong == "" {
		x.m.offers.put(&Offer{
			ID: x.held, Framework: x.f.ID, Agent: x.agent.ID, Role: x.role, Resources: x.left, borrowed: x.borrowed, since: x.since, accepted: true,
		})
		x.left, x.agent = resource.Resources{}, nil
	}
}

// resume continues after pause. It reports whether all operations are done.
func (x *acceptance) resume() (done bool) {
	if x.f = x.m.frameworks.get(x.f.ID); x.f == nil {
		return true
	}
	if x.wrong != "" {
		return x.operate()
	}
	o := x.m.offers.get(x.held)
	if o != nil {
		x.agent = x.m.editAgent(o.Agent)
	}
	if o == nil || !x.agent.Active {
		x.wrong = noLongerValid(x.held)
		return x.operate()
	}
	x.m.dropOffer(o)
	x.left = o.Resources
	return x.operate()
}

// next carries out the next part of an operation.
func (x *acceptance) next() {
	x.m.budget.Touch()
	if x.begun == nil {
		x.begun = x.begin(x.call.GetOperations()[x.op])
	}
	if x.wrong == "" {
		x.begun.apply(x, x.part)
		x.m.budget.Weigh(x.left.Size()) // each part copies it, or quotes it in an error
	} else {
		x.begun.refuse(x, x.part)
	}
	if x.part++; x.part >= x.begun.parts() {
		x.begun, x.op, x.part = nil, x.op+1, 0
	}
}

// denial returns the authorizer's reason to refuse the next part of an operation, or "" if it allows it.
func (x *acceptance) denial() string {
	for len(x.denied) > 0 {
		d := &x.denied[0]
		if d.Operation > x.op || d.Operation == x.op && d.Task > x.part {
			return ""
		}
		if d.Operation == x.op && (d.Task == x.part || d.Task == WholeCall) {
			return d.Reason
		}
		x.denied = x.denied[1:]
	}
	return ""
}
