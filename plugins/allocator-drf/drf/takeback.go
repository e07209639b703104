package drf

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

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

// takeBack decides what to take back, if it's time.
func (a *Allocator) takeBack(now time.Time) {
	s := &a.lending
	if at := a.nextTakeBack(); at.IsZero() || now.Before(at) && !now.Before(s.planned) {
		return
	}
	s.changed, s.planned, s.wake, s.rescissions = false, now, time.Time{}, nil
	previous := s.owners
	wasNeeded := a.clearNeeded()
	d := &draft{Allocator: a, now: now, change: map[*agent]vector{}, victims: map[victimKey]*victim{}}
	s.owners = d.satisfy(a.findOwners(now, previous))
	d.carryOut(previous)
	a.updateNotices(now)
	s.pause = max(planInterval, time.Duration(d.work)*planPause)
	if len(a.requests.all) > 0 { // their states change with time
		s.wakeAt(now.Add(a.settings.interval))
	}
	if slices.ContainsFunc(wasNeeded, func(n need) bool { return n.quota.needed.get(n.name) < n.amount }) {
		a.releaseHeld()
	}
}

// nextTakeBack returns when the next draft is due, or zero if there is no need for one.
func (a *Allocator) nextTakeBack() time.Time {
	s := &a.lending
	earliest := s.planned.Add(max(s.pause, planInterval))
	switch {
	case !a.quotas.lends && len(s.sent) == 0 && len(s.owners) == 0:
		return time.Time{}
	case s.changed || !s.wake.IsZero() && s.wake.Before(earliest):
		return earliest
	default:
		return s.wake
	}
}

// nextWithLending returns the earlier of at and the time of the next draft. The zero time means never.
func (a *Allocator) nextWithLending(at time.Time) time.Time {
	if next := a.nextTakeBack(); !next.IsZero() && (at.IsZero() || next.Before(at)) {
		return next
	}
	return at
}

// need is an entry of quota.needed.
type need struct {
	quota  *quota
	name   int
	amount int64
}

// clearNeeded lets all roles lend as much as their terms say again. It returns what they needed before.
func (a *Allocator) clearNeeded() []need {
	before := a.quotas.needs
	for _, n := range before {
		n.quota.needed = nil
		a.quotas.rebalance(n.quota, n.name)
	}
	a.quotas.needs = nil
	return before
}

// draft works out what to take back. It counts its steps in the allocator's quotas, and carryOut undoes that.
type draft struct {
	*Allocator
	now     time.Time
	change  map[*agent]vector // what the victims free, less what the owners so far need
	victims map[victimKey]*victim
	later   map[string]int // by role, the number of owners that haven't had their turn
	work    int            // number of agents and loans that it has looked at
}

// satisfy returns the owners that can get what they need.
func (d *draft) satisfy(owners []*owner) []*owner {
	tried := map[tenant]int{}
	d.later = map[string]int{}
	for _, o := range owners {
		d.later[o.client.role]++
	}
	return slices.DeleteFunc(owners, func(o *owner) bool {
		d.later[o.client.role]--
		t := o.client.tenant()
		if o.request == nil && !d.assumeNeed(o) || tried[t] == maxOwnersEach {
			return true
		}
		tried[t]++
		return !d.makeRoom(o)
	})
}

// carryOut ends the draft and acts on it.
func (d *draft) carryOut(previous []*owner) {
	s, q := &d.lending, d.quotas
	for _, o := range s.owners {
		q.noteNeeds(o)
	}
	for _, o := range s.owners {
		o.undo(d)
	}
	for _, n := range q.needs {
		n.quota.needed.add(n.name, n.amount-n.quota.needed.get(n.name))
		q.rebalance(n.quota, n.name)
	}
	served := make(map[*request]bool, len(s.owners))
	for _, o := range s.owners {
		if o.request != nil {
			served[o.request] = true
			d.pin(o.request, o.claims())
		}
	}
	for _, o := range previous {
		if o.request != nil && !served[o.request] {
			d.unpin(o.request)
		}
	}
	if len(served) > 0 {
		d.requests.due = d.now
	}
	d.nameVictims()
}

// noteNeeds records that the owner's roles lend only what will be left of their guarantees. The draft must still be counted.
func (q *quotas) noteNeeds(o *owner) {
	for one := o.client.node.quota; one != nil; one = one.parent {
		for name, lend := range one.lend {
			if amount := lend - one.unused(name); amount > 0 && o.need.get(name) > 0 {
				q.needs = append(q.needs, need{one, name, amount})
			}
		}
	}
}

// nameVictims rescinds the offers that the owners need, and gives the tasks their deadlines.
func (d *draft) nameVictims() {
	s := &d.lending
	before := make(map[*loan]*recall, len(s.named))
	for _, l := range s.named {
		before[l], l.recall = l.recall, nil
	}
	s.named = nil
	for _, o := range s.owners {
		for _, v := range o.victims {
			switch {
			case v.task == nil:
				s.rescissions = append(s.rescissions, allocator.Rescission{Framework: v.framework, Agent: v.agent.ID})
			case before[v.task] == nil && d.now.Before(o.certain):
				s.wakeAt(o.certain)
			default:
				v.task.recall = &recall{owner: o.client.role, deadline: d.deadline(o, before[v.task]), lacking: v.lacking}
				s.named = append(s.named, v.task)
				o.noteDeadline(v.task.recall.deadline)
			}
		}
	}
	slices.SortFunc(s.rescissions, func(x, y allocator.Rescission) int {
		return cmp.Or(cmp.Compare(x.Agent, y.Agent), cmp.Compare(x.Framework, y.Framework))
	})
	s.rescissions = slices.Compact(s.rescissions)
}

// deadline returns when a task has to end for the owner. An earlier deadline stays, and so does the one that the same role has given.
func (d *draft) deadline(o *owner, before *recall) time.Time {
	deadline := d.now.Add(d.terms.notice(o.client.role))
	if before != nil && (before.owner == o.client.role || before.deadline.Before(deadline)) {
		return before.deadline
	}
	return deadline
}
