package preemption

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Preemptor is what the allocator knows about borrowed resources, besides each agent's loans and the quotas' balances.
type Preemptor struct {
	cluster  *cluster.State
	requests *request.Queue
	sweep    sweep

	changed     bool            // something has happened since the last plan
	planned     time.Time       // when it was last decided what to take back
	wake        time.Time       // when to decide again even if nothing happens, or zero
	pause       time.Duration   // until the next plan, at least
	Owners      []*Owner        // of that plan
	targets     []*cluster.Loan // the tasks that are being taken back
	sent        map[noticeKey]allocator.Notice
	notices     []allocator.Notice // for the next calls of TakeBack
	rescissions []allocator.Rescission
}

// New returns a Preemptor that has taken nothing back yet.
func New(c *cluster.State, requests *request.Queue) *Preemptor {
	return &Preemptor{cluster: c, requests: requests, sent: map[noticeKey]allocator.Notice{}}
}

// NoteUpdate tells the preemptor that the cluster has changed.
func (p *Preemptor) NoteUpdate() { p.changed, p.sweep.active = true, !p.cluster.Quotas.IsEmpty() }

// QuotasChanged has the next call of Run plan again, because the new quotas don't know yet what their owners are waiting for.
func (p *Preemptor) QuotasChanged(now time.Time) {
	p.planned = time.Time{}
	p.sweep.restart(now)
	p.sweep.next = now
	p.NoteUpdate()
}

// Run decides which tasks and offers to take back, if it's time. Notices and Rescissions return the result.
func (p *Preemptor) Run(now time.Time) {
	p.planPreemptions(now)
	p.sweepOffers(now)
}

// What to take back is always decided from scratch: a draft frees offers and tasks on paper until each owner fits, and the host's notices
// are then brought in line with it. So a need that goes away, a borrower that gives back other tasks, a new quota and a restart need no
// code of their own. Tasks that are already named are chosen first and keep their deadlines, which makes the result stable.

const (
	// planInterval is the shortest time between two drafts.
	planInterval = 100 * time.Millisecond
	// planPause is the time between two drafts for each agent or loan that the first has looked at. It's several times what that takes.
	planPause = 10 * time.Microsecond
	// maxOwnersEach is how many owners of one tenant a draft considers. Each takes a pass over all agents.
	maxOwnersEach = 16
)

// planPreemptions decides what to take back, if it's time.
func (p *Preemptor) planPreemptions(now time.Time) {
	if at := p.nextPlan(); at.IsZero() || now.Before(at) && !now.Before(p.planned) {
		return
	}
	p.changed, p.planned, p.wake, p.rescissions = false, now, time.Time{}, nil
	previous := p.Owners
	wasNeeded := p.cluster.Quotas.ClearAwaited()
	sim := &simulation{Preemptor: p, now: now, change: map[*cluster.Agent]vector.Vector{}, victims: map[victimKey]*victim{}}
	p.Owners = sim.planOwners(p.findOwners(now, previous))
	sim.apply(previous)
	p.updateNotices(now)
	p.pause = max(planInterval, time.Duration(sim.work)*planPause)
	if len(p.requests.All) > 0 { // their states change with time
		p.wakeAt(now.Add(p.cluster.Interval))
	}
	if slices.ContainsFunc(wasNeeded, quota.AwaitedAmount.Shrank) {
		p.cluster.ReleaseHeld()
	}
}

// nextPlan returns when the next draft is due, or zero if there is no need for one.
func (p *Preemptor) nextPlan() time.Time {
	earliest := p.planned.Add(max(p.pause, planInterval))
	switch {
	case !p.cluster.Quotas.Lends && len(p.sent) == 0 && len(p.Owners) == 0:
		return time.Time{}
	case p.changed || !p.wake.IsZero() && p.wake.Before(earliest):
		return earliest
	default:
		return p.wake
	}
}

// Next returns the earlier of at and the time when Run has work to do. The zero time means never.
func (p *Preemptor) Next(at time.Time) time.Time {
	if p.sweep.active && (at.IsZero() || p.sweep.next.Before(at)) {
		at = p.sweep.next
	}
	if next := p.nextPlan(); !next.IsZero() && (at.IsZero() || next.Before(at)) {
		return next
	}
	return at
}

// simulation works out what to take back. It counts its steps in the allocator's quotas, and apply undoes that.
type simulation struct {
	*Preemptor
	now        time.Time
	change     map[*cluster.Agent]vector.Vector // what the victims free, less what the owners so far need
	victims    map[victimKey]*victim
	ownersLeft map[string]int // by role, the number of owners that haven't had their turn
	work       int            // number of agents and loans that it has looked at
}

// planOwners returns the owners that can get what they need.
func (sim *simulation) planOwners(owners []*Owner) []*Owner {
	tried := map[cluster.Tenant]int{}
	sim.ownersLeft = map[string]int{}
	for _, o := range owners {
		sim.ownersLeft[o.Client.Role]++
	}
	return slices.DeleteFunc(owners, func(o *Owner) bool {
		sim.ownersLeft[o.Client.Role]--
		t := o.Client.Tenant()
		if o.request == nil && !sim.assumeNeed(o) || tried[t] == maxOwnersEach {
			return true
		}
		tried[t]++
		return !sim.findTargets(o)
	})
}

// apply ends the draft and acts on it.
func (sim *simulation) apply(previous []*Owner) {
	q := sim.cluster.Quotas
	for _, o := range sim.Owners {
		q.NoteAwaited(o.Client.Node.Quota, o.need)
	}
	for _, o := range sim.Owners {
		o.undo(sim)
	}
	q.ApplyAwaited()
	served := make(map[*request.Request]bool, len(sim.Owners))
	for _, o := range sim.Owners {
		if o.request != nil {
			served[o.request] = true
			sim.requests.Pin(o.request, o.assignments())
		}
	}
	for _, o := range previous {
		if o.request != nil && !served[o.request] {
			sim.requests.Unpin(o.request)
		}
	}
	if len(served) > 0 {
		sim.requests.Due = sim.now
	}
	sim.issuePreemptions()
}

// issuePreemptions rescinds the offers that the owners need, and gives the tasks their deadlines.
func (sim *simulation) issuePreemptions() {
	before := make(map[*cluster.Loan]*cluster.Preemption, len(sim.targets))
	for _, l := range sim.targets {
		before[l], l.Preemption = l.Preemption, nil
	}
	sim.targets = nil
	for _, o := range sim.Owners {
		for _, v := range o.victims {
			switch {
			case v.task == nil:
				sim.rescissions = append(sim.rescissions, allocator.Rescission{Framework: v.framework, Agent: v.agent.ID})
			case before[v.task] == nil && sim.now.Before(o.notBefore):
				sim.wakeAt(o.notBefore)
			default:
				v.task.Preemption = &cluster.Preemption{Owner: o.Client.Role, Deadline: sim.deadline(o, before[v.task]), Needed: v.needed}
				sim.targets = append(sim.targets, v.task)
				o.noteDeadline(v.task.Preemption.Deadline)
			}
		}
	}
	slices.SortFunc(sim.rescissions, func(x, y allocator.Rescission) int {
		return cmp.Or(cmp.Compare(x.Agent, y.Agent), cmp.Compare(x.Framework, y.Framework))
	})
	sim.rescissions = slices.Compact(sim.rescissions)
}

// deadline returns when a task has to end for the owner. An earlier deadline stays, and so does the one that the same role has given.
func (sim *simulation) deadline(o *Owner, before *cluster.Preemption) time.Time {
	deadline := sim.now.Add(sim.cluster.Terms.Notice(o.Client.Role))
	if before != nil && (before.Owner == o.Client.Role || before.Deadline.Before(deadline)) {
		return before.Deadline
	}
	return deadline
}
