package queue

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The queue works like EASY backfilling. Jobs choose from the offers in job.FairQueue order. One job, the head, gets a booking, which
// sets resources aside for it. Batch jobs behind the head start only if they won't delay it. To be eligible as the head, a job must be
// a gang, have a priority, or be starving. The head is the first such job that would fit once the team's batch instances have ended.

const (
	// startTime is the expected time between an instance's launch and the start of its timeout.
	startTime = 10 * time.Second
	// maxBooked limits how many instances a booking covers, unless the job is a gang.
	maxBooked = 1000
	// maxTried limits how many waiting jobs are considered for the booking, and how many gangs are considered for backfilling.
	maxTried = 100
	// starvationTime is how long a job without a priority must be stuck at the front of the queue before it gets a
	// booking. A queue that keeps moving needs no booking, and a booking leaves resources idle and takes time to plan.
	starvationTime = 20 * time.Second
)

// booking describes the resources that are set aside for the head of the queue.
type booking struct {
	head *cache.Entry
	// start is the latest time by which the resources will be free. It's zero if an instance that must end first has no timeout.
	start time.Time
	// spare is what will be left for other jobs once the head has started.
	spare *placement.Allowance
	// soon is set if the head waits only for instances that are ending.
	soon bool
	// outranked is the set of people whose jobs must stay behind the head; see outrank.
	outranked map[string]bool
}

// explain says why a job that is behind the head waits.
func (b *booking) explain(now time.Time) string {
	why := "the free room is kept for " + b.head.Name + ", which is ahead"
	if b.start.IsZero() {
		why += ", and waits for a job without restart.timeout"
	} else if b.start.After(now) {
		why += "; a job can pass it if its restart.timeout is short enough"
	}
	return why
}

// allowanceOf returns the resources that a job may take without delaying the job that has the booking. Nil means no limit.
func (q *Queue) allowanceOf(e *cache.Entry, s *job.Spec) *placement.Allowance {
	b := q.booking
	switch {
	case s.Type != job.Batch:
		return nil
	case q.Delivering(): // a gang is partly launched, and this job could use up the quota that the rest of the gang needs
		return &placement.Allowance{}
	case !q.behind(e):
		return nil
	case s.Restart.Timeout.Value() > 0 && !latestEnd(s, q.Now.Add(startTime)).After(b.start):
		return nil
	}
	return b.spare
}

// NoteLaunch records a launch. Unless the launched job is queued behind the job that has the booking, it may have taken booked
// resources, so the booking becomes invalid. The exception is a booking that a job got only because it was starving. Other jobs'
// launches leave such a booking valid, because replanning after each launch would slow down older array jobs.
func (q *Queue) NoteLaunch(e *cache.Entry) {
	q.request.noteLaunch(e, q.Now)
	q.presentSites, e.FirstSince = nil, time.Time{}
	if b := q.booking; b != nil && !q.behind(e) && (q.ranked || b.head.Spec().Queues() || b.head == e) {
		q.validity = overtaken
	}
	if b := q.booking; b != nil && b.head == e {
		clear(b.outranked)
	}
	q.turns.Serve(&e.Job, 1)
	q.Limiter.count(e, e.TaskOf(e.Instances[len(e.Instances)-1]), 1)
}

func latestEnd(s *job.Spec, start time.Time) time.Time {
	return start.Add(s.Restart.Timeout.Value() + s.Task.KillTimeout.Value())
}

func starves(e *cache.Entry, now time.Time) bool {
	return !e.FirstSince.IsZero() && now.Sub(e.FirstSince) >= starvationTime
}

// noteFirst starts the starvation timer (FirstSince) of the first waiting job that would fit once the team's batch instances have ended.
// The timer keeps running if the job is overtaken, because an older array job briefly moves ahead whenever one of its instances ends.
func (q *Queue) noteFirst() {
	waiting := slices.DeleteFunc(q.waitingInOrder(), func(e *cache.Entry) bool { return !e.Spec().CanQueue() })
	if len(waiting) == 0 {
		return
	}
	all, _ := q.ownOccupants()
	workerJobs := workerJobsIn(q.cache)
	staying := slices.DeleteFunc(all, func(o occupant) bool { return endsByItself(o.spec, workerJobs, true) })
	sites, quota := q.project(staying)
	for _, e := range waiting[:min(len(waiting), maxTried)] {
		d, allowed := firstDemand(e), quota.Clone()
		indexes := d.Indexes
		if !d.Version.Spec.Gang {
			indexes = indexes[:1]
		}
		q.withoutHeldBack(&d.Version.Spec, sites, staying, allowed)
		if len(q.placers.Try(d, indexes, sites, allowed).Missing) == 0 {
			e.FirstSince = step.Earlier(e.FirstSince, q.Now)
			return
		}
		e.FirstSince = time.Time{}
	}
}

// endsByItself reports whether a booking can count on a job's instances to end. A job that starts worker jobs may keep running while
// it waits for more workers. If those workers are queued behind the booked job, the two jobs deadlock. So a booking counts on such a
// job or its workers only if they have a timeout. It never counts on them if it was made only because the booked job is starving.
func endsByItself(s *job.Spec, workerJobs map[string]bool, starving bool) bool {
	switch {
	case s.Type != job.Batch, s.IsWorkspace():
		return false
	case s.IsHead(), workerJobs[s.DispatchOf]:
		return !starving && s.Restart.Timeout.Value() > 0
	}
	return true
}

func workerJobsIn(c *cache.Cache) map[string]bool {
	names := map[string]bool{}
	for _, e := range c.Jobs {
		for _, name := range e.WorkerJobs {
			names[name] = true
		}
	}
	return names
}

// keepsRoomFor reports whether the queue would book resources for a waiting job at the given time, if that job were first in line.
func (q *Queue) keepsRoomFor(e *cache.Entry, at time.Time) bool {
	return e.Spec().Queues() || (q.ranked || starves(e, at)) && e.Spec().CanQueue()
}

// planQueue books resources for the first eligible waiting job, preempts other jobs if needed, and chooses the gang that may hold offers.
func (q *Queue) planQueue() {
	before, was := q.booking, q.validity
	q.validity, q.planned, q.booking, q.admission.next = fresh, q.Now, nil, nil
	q.ranked = len(q.cache.Find(func(e *cache.Entry) bool { return e.Spec().Priority < 0 && (len(e.Instances) > 0 || e.Wanting()) })) > 0
	waiting := slices.DeleteFunc(q.waitingInOrder(), func(e *cache.Entry) bool {
		return !q.keepsRoomFor(e, q.Now) || e.Demands[0].Admissibility == placement.Inadmissible || e.Spec().Gang && e.Stalled
	})
	candidates := waiting
	if before != nil && slices.Contains(waiting, before.head) {
		candidates = slices.DeleteFunc(slices.Clone(waiting), before.outranks)
	}
	for _, e := range candidates[:min(len(candidates), maxTried)] {
		if q.booking = q.book(e); q.booking != nil {
			q.booking.outrank(q.turns, before)
			break
		}
	}
	switch b := q.booking; {
	case b == nil && before == nil:
	case b == nil || before == nil || b.head != before.head:
		q.Out.Revive = true // offers that were declined because of the previous booking may be usable now
		q.cache.TouchAll((*cache.Entry).Wanting)
	case was != overtaken && before.start.After(q.Now): // keep the earlier start, or slow launches could delay the head forever
		b.start = step.Earlier(b.start, before.start)
	}
	waiting = slices.DeleteFunc(waiting, func(e *cache.Entry) bool { return e.Demands[0].Admissibility != placement.LacksOffers })
	for _, e := range waiting[:min(len(waiting), maxTried)] {
		sites, _ := q.Present()
		if d := e.Demands[0]; len(q.placers.Try(d, d.Indexes, sites, q.allowanceOf(e, &d.Version.Spec)).Missing) == 0 {
			q.admission.next = e
			break
		}
	}
}

// unit is a set of instances that end together: a gang, or a single instance.
type unit struct {
	occupants []occupant
	// ends is the latest time at which the instances will be gone, or zero if they have no timeout.
	ends time.Time
	// ending is set if the unit is already ending. victim is set if it can be preempted.
	ending, victim bool
	// count is how many instances the unit represents in a forecast. It's unused elsewhere.
	count int
}

// units splits the team's instances into those that will end and those that will stay. The first group is returned as
// units, sorted by how soon they free their resources for the head.
func (q *Queue) units(head *cache.Entry) (units []unit, staying []occupant) {
	workerJobs, starving := workerJobsIn(q.cache), !q.ranked && !head.Spec().Queues()
	for _, e := range q.cache.Find(func(e *cache.Entry) bool { return len(e.Instances) > 0 }) {
		s, gangAt := e.Spec(), -1
		for _, o := range Occupants(e) {
			u := unit{[]occupant{o}, q.Now, !job.Live(o.Instance), s.Preemptible && s.Priority < head.Spec().Priority, 1}
			switch {
			case q.returnsToLender(o, head.Spec()):
				staying = append(staying, o)
				continue
			case u.ending:
				u.ends, u.victim = o.Since.Add(o.spec.Task.KillTimeout.Value()), false
			case u.victim: // preemption can end it now; it's a batch job, because no other type can be preemptible
			case !endsByItself(s, workerJobs, starving):
				staying = append(staying, o)
				continue
			case s.Restart.Timeout.Value() == 0:
				u.ends = time.Time{}
			default:
				u.ends = latestEnd(s, cmp.Or(o.Started, q.Now.Add(startTime)))
			}
			switch {
			case !u.victim || !s.Gang:
				units = append(units, u)
			case gangAt < 0:
				gangAt, units = len(units), append(units, u)
			default:
				units[gangAt].occupants = append(units[gangAt].occupants, o)
			}
		}
	}
	slices.SortStableFunc(units, q.bySoonest)
	return units, staying
}

// bySoonest orders units by how soon they free their resources. Among victims, the lowest priority goes first, then the least work lost.
func (q *Queue) bySoonest(a, b unit) int {
	first, second := a.occupants[0], b.occupants[0]
	if a.victim && b.victim {
		return cmp.Or(q.cache.Jobs[first.Job].Spec().Priority-q.cache.Jobs[second.Job].Spec().Priority, second.Launched.Compare(first.Launched))
	}
	return cmp.Or(step.Rank(b.ending)-step.Rank(a.ending), step.Rank(b.victim)-step.Rank(a.victim), step.Rank(a.ends.IsZero())-step.Rank(b.ends.IsZero()),
		a.ends.Compare(b.ends), first.Launched.Compare(second.Launched))
}

// book makes a booking for the earliest time at which a job fits. If preemption is enough to make the job fit, book
// preempts other jobs. It returns nil if the job wouldn't fit even after all of the team's batch instances have ended.
func (q *Queue) book(e *cache.Entry) *booking {
	if !q.fleet.Listed {
		return &booking{head: e, spare: &placement.Allowance{}}
	}
	d := firstDemand(e)
	units, staying := q.units(e)
	indexes := d.Indexes
	after := func(gone int) placement.Fit {
		left := slices.Clip(staying)
		for _, u := range units[gone:] {
			left = append(left, u.occupants...)
		}
		sites, quota := q.project(left)
		q.withoutHeldBack(&d.Version.Spec, sites, left, quota)
		return q.placers.Try(d, indexes, sites, quota)
	}
	soon := sort.Search(len(units), func(n int) bool { return !units[n].ending && !units[n].victim })
	if !d.Version.Spec.Gang { // book only the instances that will fit soon; if none will, book one instance
		indexes = indexes[:min(q.Limiter.admits(e, d), maxBooked)]
		d.Present, _ = job.Split(e.Instances, job.Live)
		missing := after(soon).Missing
		if indexes = slices.DeleteFunc(slices.Clone(indexes), func(n int) bool { return slices.Contains(missing, n) }); len(indexes) == 0 {
			indexes = d.Indexes[:1]
		}
	}
	gone := sort.Search(len(units)+1, func(n int) bool { return len(after(n).Missing) == 0 })
	if gone > len(units) {
		return nil
	}
	b := &booking{head: e, start: q.Now, spare: after(gone).Spare(), soon: gone > 0 && gone <= soon}
	for _, u := range slices.Backward(units[:gone]) {
		if u.victim && gone <= soon && !b.leaves(u) {
			for _, o := range u.occupants {
				q.cache.DismissNow(o.Instance, "preempted by "+e.Name)
				o.Instance.Killed = job.Preempted
			}
		}
		if u.ends.IsZero() || !b.start.IsZero() && u.ends.After(b.start) {
			b.start = u.ends
		}
	}
	return b
}

// leaves reports whether u's instances fit into b.spare, and so needn't be preempted. If so, it deducts their resources from b.spare.
func (b *booking) leaves(u unit) bool {
	left := b.spare.Clone()
	for _, o := range u.occupants {
		if !left.Admits(o.Agent, o.need) || slices.ContainsFunc(o.need.Ports, func(p job.Port) bool { return p.Static != 0 }) {
			return false
		}
		left.Take(o.Agent, o.need)
	}
	b.spare = left
	return true
}

// Head returns the job that has the booking, or "", and the latest time at which its resources will be free (zero if unknown).
func (q *Queue) Head() (name string, start time.Time) {
	if q.booking == nil {
		return "", time.Time{}
	}
	return q.booking.head.Name, q.booking.start
}
