package core

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The queue works like EASY backfilling. Jobs choose from the offers in the order of job.InOrder. The head is the first gang or job with a
// priority that would fit once the team's batch instances have ended. It gets a booking, and the batch jobs behind it start only if they don't
// delay that.

const (
	// startTime is how long an instance is expected to take from its launch until its timeout begins.
	startTime = 10 * time.Second
	// maxBooked is how many instances of a job that is no gang are booked at a time.
	maxBooked = 1000
	// maxTried is how many jobs are tried as the head, and how many gangs for passing it.
	maxTried = 100
)

// booking is the room that is kept for the head of the queue.
type booking struct {
	head *entry
	// start is the latest time at which the room will be free. It's zero if that depends on an instance without a timeout.
	start time.Time
	// spare is what will be left beside the head then.
	spare *allowance
	// soon is set if the head waits only for instances that are ending.
	soon bool
}

// allowanceOf returns what a job may take without delaying the head.
func (c *Core) allowanceOf(e *entry, s *job.Spec) *allowance {
	b := c.booking
	switch {
	case s.Type != job.Batch:
		return nil
	case len(c.promised) > 0: // it would use up the quota
		return &allowance{}
	case !c.behind(e):
		return nil
	case s.Restart.Timeout.Value() > 0 && !latestEnd(s, c.now.Add(startTime)).After(b.start):
		return nil
	}
	return b.spare
}

// behind reports whether a job must not delay the head.
func (c *Core) behind(e *entry) bool {
	return c.booking != nil && e.spec().Type == job.Batch && job.InOrder(&e.Job, &c.booking.head.Job) > 0
}

// noteLaunch notes that the room has changed. The head, a job before it or a service may have taken what was booked.
func (c *Core) noteLaunch(e *entry) {
	if c.presentSites = nil; c.booking != nil && !c.behind(e) {
		c.replan, c.overtaken = true, true
	}
}

func latestEnd(s *job.Spec, start time.Time) time.Time {
	return start.Add(s.Restart.Timeout.Value() + s.Task.KillTimeout.Value())
}

func (c *Core) waitingInOrder() []*entry {
	waiting := c.find((*entry).wanting)
	slices.SortFunc(waiting, func(a, b *entry) int { return job.InOrder(&a.Job, &b.Job) })
	return waiting
}

// planQueue books room for the head, preempts for it, and chooses the gang that may hold offers.
func (c *Core) planQueue() {
	before, overtaken := c.booking, c.overtaken
	c.replan, c.overtaken, c.planned, c.booking, c.gatherer = false, false, c.now, nil, nil
	c.ranked = len(c.find(func(e *entry) bool { return e.spec().Priority < 0 && (len(e.instances) > 0 || e.wanting()) })) > 0
	waiting := slices.DeleteFunc(c.waitingInOrder(), func(e *entry) bool {
		s := e.spec()
		return !s.Queues() && (!c.ranked || !s.CanQueue()) || e.demands[0].hopeless || s.Gang && e.stalled
	})
	for _, e := range waiting[:min(len(waiting), maxTried)] {
		if c.booking = c.book(e); c.booking != nil {
			break
		}
	}
	switch b := c.booking; {
	case b == nil && before == nil:
	case b == nil || before == nil || b.head != before.head:
		c.out.Revive = true // what was kept for the old head has been declined
		c.touchAll((*entry).wanting)
	case !overtaken && before.start.After(c.now): // or else a series of slow starts could put it off forever
		b.start = earlier(b.start, before.start)
	}
	waiting = slices.DeleteFunc(waiting, func(e *entry) bool { return !e.demands[0].gathers })
	for _, e := range waiting[:min(len(waiting), maxTried)] {
		sites, _ := c.present()
		if d := e.demands[0]; len(c.try(d, d.indexes, sites, c.allowanceOf(e, &d.version.Spec)).missing) == 0 {
			c.gatherer = e
			break
		}
	}
}

// unit is instances that end together: a gang, or a single one.
type unit struct {
	occupants []occupant
	// ends is the latest time at which they are gone, or zero if there is none.
	ends time.Time
	// ending units need nothing more to end, and victims can be preempted.
	ending, victim bool
}

// units returns the instances that will end, in the order in which a job can expect their room, and those that won't.
func (c *Core) units(head *entry) (units []unit, staying []occupant) {
	for _, e := range c.find(func(e *entry) bool { return len(e.instances) > 0 }) {
		s, gangAt := e.spec(), -1
		for _, o := range e.occupants() {
			u := unit{[]occupant{o}, c.now, !live(o.Instance), s.Preemptible && s.Priority < head.spec().Priority}
			switch {
			case u.ending:
				u.ends, u.victim = o.Since.Add(o.spec.Task.KillTimeout.Value()), false
			case s.Type != job.Batch:
				staying = append(staying, o)
				continue
			case u.victim:
			case s.Restart.Timeout.Value() == 0:
				u.ends = time.Time{}
			default:
				u.ends = latestEnd(s, cmp.Or(o.Started, c.now.Add(startTime)))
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
	slices.SortStableFunc(units, c.bySoonest)
	return units, staying
}

// bySoonest orders units. Of the victims, those with the lowest priority come first, and then those that would lose the least work.
func (c *Core) bySoonest(a, b unit) int {
	first, second := a.occupants[0], b.occupants[0]
	if a.victim && b.victim {
		return cmp.Or(c.jobs[first.Job].spec().Priority-c.jobs[second.Job].spec().Priority, second.Launched.Compare(first.Launched))
	}
	return cmp.Or(rankOf(b.ending)-rankOf(a.ending), rankOf(b.victim)-rankOf(a.victim), rankOf(a.ends.IsZero())-rankOf(b.ends.IsZero()),
		a.ends.Compare(b.ends), first.Launched.Compare(second.Launched))
}

// book finds the earliest room for a job, and preempts if that is all it takes. It returns nil if the end of the team's batch instances
// wouldn't be enough.
func (c *Core) book(e *entry) *booking {
	if !c.listed {
		return &booking{head: e, spare: &allowance{}}
	}
	d := e.demands[slices.IndexFunc(e.demands, func(d *demand) bool { return len(d.indexes) > 0 })]
	units, staying := c.units(e)
	indexes := d.indexes
	after := func(gone int) fit {
		left := slices.Clip(staying)
		for _, u := range units[gone:] {
			left = append(left, u.occupants...)
		}
		sites, quota := c.outlook(left)
		return c.try(d, indexes, sites, quota)
	}
	soon := sort.Search(len(units), func(n int) bool { return !units[n].ending && !units[n].victim })
	if !d.version.Spec.Gang { // it takes what it can get soon, or else one instance
		indexes = indexes[:min(len(indexes), maxBooked)]
		d.present, _ = split(e.instances, live)
		missing := after(soon).missing
		if indexes = slices.DeleteFunc(slices.Clone(indexes), func(n int) bool { return slices.Contains(missing, n) }); len(indexes) == 0 {
			indexes = d.indexes[:1]
		}
	}
	gone := sort.Search(len(units)+1, func(n int) bool { return len(after(n).missing) == 0 })
	if gone > len(units) {
		return nil
	}
	b := &booking{e, c.now, after(gone).spare(), gone > 0 && gone <= soon}
	for _, u := range slices.Backward(units[:gone]) {
		if u.victim && gone <= soon && !b.leaves(u) {
			for _, o := range u.occupants {
				c.dismissNow(o.Instance, "preempted by "+e.Name)
			}
		}
		if u.ends.IsZero() || !b.start.IsZero() && u.ends.After(b.start) {
			b.start = u.ends
		}
	}
	return b
}

// leaves reports whether a unit can stay beside the head. If so, it takes its room.
func (b *booking) leaves(u unit) bool {
	left := b.spare.clone()
	for _, o := range u.occupants {
		if !left.admits(o.Agent, o.need) || slices.ContainsFunc(o.need.ports, func(p job.Port) bool { return p.Static != 0 }) {
			return false
		}
		left.take(o.Agent, o.need)
	}
	b.spare = left
	return true
}

// explainQueue says if a job has room, but must leave it to the head.
func (c *Core) explainQueue(e *entry, d *demand, p *placer) {
	allowed := c.allowanceOf(e, &d.version.Spec)
	if c.booking != nil && allowed != nil && p.within(allowed).bestFor(d.indexes[0]) == nil {
		e.Waiting = c.keptFor()
	}
}

// explainPreemption says if the head only waits for other jobs' instances to end.
func (c *Core) explainPreemption(e *entry) {
	if b := c.booking; b != nil && b.head == e && b.soon && e.Queued && len(e.instances) == 0 && e.Waiting != job.WaitingForOffers {
		e.Waiting = "waiting for preempted or stopped instances to end"
	}
}

func (c *Core) keptFor() string {
	why := "the free room is kept for " + c.booking.head.Name + ", which is ahead"
	if c.booking.start.IsZero() {
		why += ", and waits for a job without restart.timeout"
	} else if c.booking.start.After(c.now) {
		why += "; a job can pass it if its restart.timeout is short enough"
	}
	return why
}
