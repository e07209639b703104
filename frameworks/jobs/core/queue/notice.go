package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A notice asks the team to give back borrowed resources on one agent. Often, resources on any agent would do, but the allocator
// doesn't know which workers are idle. So the team first stops idle instances on other agents. If that frees enough, the master
// rescinds the notice. The team delays its answer to allow for that, because the master never rescinds an answered notice.

// settleTime is how long the allocator gets to withdraw notices after idle instances have ended.
const settleTime = 2 * time.Second

// debt is what a notice asks the team to give back, and by when. Queue.debts remembers the last accepted debt for each agent.
type debt struct {
	deadline time.Time
	amounts  fleet.Amounts
}

type notice struct {
	debt

	offer, agent string
	// latest is the last moment to stop busy instances. It's halfway to the deadline.
	latest time.Time
}

// notices holds the unanswered notices, oldest first.
type notices struct {
	open []notice
	// fresh is set if a notice has arrived since the last step.
	fresh bool
	// settled is the time by which we expect the allocator to have noticed that the idle instances we stopped are gone.
	settled time.Time
}

// GiveBack records a notice to give back borrowed resources on an agent. See AnswerNotices.
func (q *Queue) GiveBack(offer, agent string, amounts fleet.Amounts, deadline time.Time) {
	// If this repeats a notice that was already answered, accept it right away. The instances stopped for that notice may still be ending.
	if d := q.debts[agent]; d.deadline.Equal(deadline) && d.amounts.Covers(amounts) {
		q.Out.Vacated = append(q.Out.Vacated, offer)
		return
	}
	ns := &q.notices
	ns.open = slices.DeleteFunc(ns.open, func(n notice) bool { return n.agent == agent })
	ns.open = append(ns.open, notice{debt{deadline, amounts}, offer, agent, q.Now.Add(deadline.Sub(q.Now) / 2)})
	ns.fresh = true
}

// RetractNotice forgets the notice, if any, that came with a rescinded inverse offer.
func (q *Queue) RetractNotice(offer string) {
	q.notices.open = slices.DeleteFunc(q.notices.open, func(n notice) bool { return n.offer == offer })
}

// ForgetNotices forgets the unanswered notices. After the next subscription, the master resends the ones that still apply.
func (q *Queue) ForgetNotices() { q.notices.open = nil }

// AnswerNotices stops instances to satisfy the notices, early enough that the instances get their full kill_timeout. It picks idle
// instances first, then those with the lowest priority, then the youngest. Stopped instances are requeued without using a retry.
func (q *Queue) AnswerNotices() {
	ns := &q.notices
	if len(ns.open) == 0 {
		return
	}
	if _, ending := q.borrowers(ns.isIdleElsewhere); ending != (fleet.Amounts{}) {
		ns.settled = q.Now.Add(settleTime)
	}
	// Notices may be outdated until ns.settled, so don't stop more idle instances before then unless a new notice has arrived.
	if ns.fresh || !q.Now.Before(ns.settled) {
		ns.fresh = false
		q.stopIdle()
	}
	ns.open = slices.DeleteFunc(ns.open, func(n notice) bool {
		if q.Now.Before(ns.settled) && q.Now.Before(n.latest) {
			q.WakeAt(step.Earlier(ns.settled, n.latest))
			return false
		}
		q.vacate(n)
		return true
	})
}

// stopIdle stops idle instances, preferably on the notices' agents. It answers the notices that don't require stopping a busy instance.
func (q *Queue) stopIdle() {
	ns := &q.notices
	var lacking fleet.Amounts
	ns.open = slices.DeleteFunc(ns.open, func(n notice) bool {
		here, ending := q.borrowers(n.isHere)
		need := n.amounts.Minus(ending)
		idle := slices.DeleteFunc(slices.Clone(here), func(b *borrower) bool { return !b.idle })
		left := need.Minus(q.takeBack(fewestFor(need, idle)))
		if left == (fleet.Amounts{}) || len(idle) == len(here) {
			q.vacate(n)
			return true
		}
		lacking = lacking.Plus(left)
		return false
	})
	elsewhere, ending := q.borrowers(ns.isIdleElsewhere)
	if chosen := fewestFor(lacking.Minus(ending), elsewhere); len(chosen) > 0 {
		q.takeBack(chosen)
		ns.settled = q.Now.Add(settleTime)
	}
}

// vacate stops as many instances on a notice's agent as the notice still requires, and accepts the notice.
func (q *Queue) vacate(n notice) {
	for id, d := range q.debts {
		if q.fleet.Agents[id] == nil && d.deadline.Before(q.Now) {
			delete(q.debts, id)
		}
	}
	q.debts[n.agent] = n.debt
	here, ending := q.borrowers(n.isHere)
	q.takeBack(fewestFor(n.amounts.Minus(ending), here))
	q.Out.Vacated = append(q.Out.Vacated, n.offer)
}

func (q *Queue) takeBack(borrowers []*borrower) (freed fleet.Amounts) {
	for _, b := range borrowers {
		freed = freed.Plus(b.amounts)
		for _, i := range b.instances {
			if job.Live(i) {
				q.cache.DismissNow(i, TakenBack)
				i.Killed = job.Preempted
			}
		}
	}
	return freed
}

func (n notice) isHere(i *job.Instance) bool { return i.Agent == n.agent }

// isIdleElsewhere reports whether an instance is idle and its agent has no open notice.
func (ns *notices) isIdleElsewhere(i *job.Instance) bool {
	return i.Idle && !slices.ContainsFunc(ns.open, func(n notice) bool { return n.isHere(i) })
}

// borrower is a set of instances that end together: a gang, the instances that share a GPU, or a single instance.
type borrower struct {
	instances []*job.Instance
	// amounts is the sum of the borrowed resources. It counts only the instances that pass the filter given to Queue.borrowers.
	amounts  fleet.Amounts
	launched time.Time
	priority int
	idle     bool
}

// borrowers returns the matching instances that use borrowed resources, in the order in which they should be stopped.
// The second result is the amount that is about to be freed by borrowers that are already ending.
func (q *Queue) borrowers(match func(*job.Instance) bool) (all []*borrower, ending fleet.Amounts) {
	all, ending = q.borrowingHolders(match)
	gangs := map[string]*borrower{}
	for _, i := range q.cache.Instances {
		if !i.Borrowed || i.GPU.Borrowed || !match(i) {
			continue
		}
		e := q.cache.Jobs[i.Job]
		need := fleet.NeedOf(e.TaskOf(i)).Amounts
		switch b := gangs[i.Job]; {
		case !job.Live(i):
			ending = ending.Plus(need)
		case b != nil:
			b.amounts = b.amounts.Plus(need)
		default:
			b = &borrower{[]*job.Instance{i}, need, i.Launched, e.Spec().Priority, i.Idle}
			if all = append(all, b); e.VersionOf(i).Spec.Gang {
				b.instances, gangs[i.Job] = e.Instances, b
			}
		}
	}
	slices.SortFunc(all, func(a, b *borrower) int {
		return cmp.Or(step.Rank(b.idle)-step.Rank(a.idle), a.priority-b.priority, b.launched.Compare(a.launched),
			cmp.Compare(b.instances[0].ID, a.instances[0].ID))
	})
	return all, ending
}

// fewestFor picks borrowers in order until they cover the given amounts. It then drops any pick that turned out to be unnecessary.
func fewestFor(amounts fleet.Amounts, borrowers []*borrower) (chosen []*borrower) {
	var sum fleet.Amounts
	for _, b := range borrowers {
		if more := sum.Plus(b.amounts); amounts.Minus(more) != amounts.Minus(sum) {
			sum, chosen = more, append(chosen, b)
		}
	}
	for n := len(chosen) - 1; n >= 0; n-- {
		if less := sum.Minus(chosen[n].amounts); amounts.Minus(less) == amounts.Minus(sum) {
			sum, chosen = less, slices.Delete(chosen, n, n+1)
		}
	}
	return chosen
}
