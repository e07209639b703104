// Package preemption reclaims resources that roles have borrowed from other roles' guarantees. It decides which tasks to preempt and
// which offers to rescind. A client that is waiting for its role's guaranteed resources is called an owner. Kueue calls this process
// reclaiming within a cohort.
//
// Each plan starts from scratch. A simulation removes offers and tasks until each owner fits, and the Preemptor then sends the notices
// that have changed. So a withdrawn request, a new quota or a restart needs no code of its own. Plans are stable, because tasks that
// already have a notice are chosen first, and keep their deadlines. The package may import request, cluster, quota and vector.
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

// Preemptor plans preemptions, and queues the notices and rescissions that the host has to carry out.
type Preemptor struct {
	cluster  *cluster.State
	requests *request.Queue
	sweep    sweep

	changed     bool            // the cluster has changed since the last plan
	planned     time.Time       // when the last plan was made
	wake        time.Time       // when to plan again even if nothing changes, or zero
	pause       time.Duration   // the shortest time until the next plan
	Owners      []*Owner        // the waiting clients that the last plan frees resources for
	targets     []*cluster.Loan // the tasks that are being taken back
	sent        map[noticeKey]allocator.Notice
	notices     []allocator.Notice // queued for the next calls of TakeBack
	rescissions []allocator.Rescission
}

// New returns a Preemptor that has taken nothing back yet.
func New(c *cluster.State, requests *request.Queue) *Preemptor {
	return &Preemptor{cluster: c, requests: requests, sent: map[noticeKey]allocator.Notice{}}
}

// NoteUpdate tells the preemptor that the cluster has changed.
func (p *Preemptor) NoteUpdate() { p.changed, p.sweep.active = true, !p.cluster.Quotas.IsEmpty() }

// QuotasChanged forces a new plan in the next Run. The old quotas tracked how much each Owner is waiting for, and the new ones don't yet.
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

const (
	// planInterval is the shortest time between two plans.
	planInterval = 100 * time.Millisecond
	// planPause limits the CPU time spent on planning. After a plan, the Preemptor waits this long per agent or loan examined.
	planPause = 10 * time.Microsecond
	// maxOwnersEach limits how many waiting clients a plan considers per tenant, because each one requires a pass over all agents.
	maxOwnersEach = 16
)

func (p *Preemptor) planPreemptions(now time.Time) {
	if at := p.nextPlan(); at.IsZero() || now.Before(at) && !now.Before(p.planned) {
		return
	}
	p.changed, p.planned, p.wake, p.rescissions = false, now, time.Time{}, nil
	previous := p.Owners
	wasAwaited := p.cluster.Quotas.ClearAwaited()
	sim := &simulation{Preemptor: p, now: now, change: map[*cluster.Agent]vector.Vector{}, victims: map[victimKey]*victim{}}
	p.Owners = sim.planOwners(p.findOwners(now, previous))
	sim.apply(previous)
	p.updateNotices(now)
	p.pause = max(planInterval, time.Duration(sim.work)*planPause)
	if len(p.requests.All) > 0 { // a request's state can change without an update, for example when a back-off ends
		p.wakeAt(now.Add(p.cluster.Interval))
	}
	if slices.ContainsFunc(wasAwaited, quota.AwaitedAmount.Shrank) {
		p.cluster.ReleaseHeld()
	}
}

// nextPlan returns when the next plan is due, or zero if no plan is needed.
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

// Next returns the time when Run next has work to do, or the given time if that's earlier. The zero time means never.
func (p *Preemptor) Next(at time.Time) time.Time {
	if p.sweep.active && (at.IsZero() || p.sweep.next.Before(at)) {
		at = p.sweep.next
	}
	if next := p.nextPlan(); !next.IsZero() && (at.IsZero() || next.Before(at)) {
		return next
	}
	return at
}

// simulation tries out preemptions. It changes the real quotas instead of a copy, and the apply method restores them.
type simulation struct {
	*Preemptor
	now        time.Time
	change     map[*cluster.Agent]vector.Vector // what the victims free, minus what earlier owners take
	victims    map[victimKey]*victim
	ownersLeft map[string]int // by role, the number of owners that are still to be planned
	work       int            // number of agents and loans that have been looked at
}

// planOwners chooses what to preempt for each waiting client, in order. It returns the clients that will get what they need.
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

// apply undoes the simulation's changes to the quotas, and starts the preemptions. It also assigns each waiting
// client's request to the agents that are being freed for it, so that the freed resources are saved for that request.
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

// issuePreemptions carries out the plan. It rescinds the chosen offers, and sets a deadline for each task that must end.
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

// deadline returns when a preempted task has to end. An existing deadline is never extended. It's shortened only if the
// task is now being preempted for a different role.
func (sim *simulation) deadline(o *Owner, before *cluster.Preemption) time.Time {
	deadline := sim.now.Add(sim.cluster.Terms.Notice(o.Client.Role))
	if before != nil && (before.Owner == o.Client.Role || before.Deadline.Before(deadline)) {
		return before.Deadline
	}
	return deadline
}
