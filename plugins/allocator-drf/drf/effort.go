package drf

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A principal can have thousands of frameworks and roles that are never content with what an agent has. Nobody else
// would get offers while the allocator asks them all about each agent, so it limits the work for each principal. Agents
// that a client couldn't be asked about are looked at again in the next cycle.
//
// A principal that is alone doesn't wait for the next interval. Its limit only ends the call of Allocate, so that the allocator hears
// of newcomers.
//
// Even skipping thousands of clients on each agent takes seconds, so a principal that has to wait leaves the tree's order.

const (
	// maxEffort is how much work is done for a principal in an allocation interval. That takes a few tens of
	// milliseconds, and is enough to ask 200,000 times whether a client can be offered an agent.
	maxEffort = 5_000_000
	// fitEffort is the work for one of these questions, without constraints.
	fitEffort = 25
	// fitResources is how many of an agent's resources fitEffort covers. Reservations and volumes can add hundreds.
	fitResources = 8
	// fitBytes is how many bytes of resources can be read for each additional fitEffort. Tasks can split the ports into thousands of ranges.
	fitBytes = 2 << 10
	// cutEffort is the extra work to reduce the resources to a quota.
	cutEffort = 4 * fitEffort
	// sharedEffort is the work to count a shared volume of an offer in one node of the tree, and to take it out again.
	sharedEffort = 2 * fitEffort
	// skipEffort is the work to skip a client. The first freeSkips of a principal on an agent don't count.
	skipEffort = 10
	freeSkips  = 256
	// maxAsked is how many clients one call of Allocate may ask. Then updates have their turn.
	maxAsked = 100_000
	// freeCompares is how many of a principal's filters on an agent are compared with what's free before that counts as work.
	freeCompares = 16
	// compareBytes is how many bytes of resources can be compared for a unit of work.
	compareBytes = 64
)

// effortOf returns the work to ask whether a client with these minimums can be offered an agent.
func effortOf(minimums []resource.Quantities) int {
	return fitEffort * (1 + len(minimums)/4)
}

// extraEffort returns the work that a verdict took beyond the base cost of asking a client. Ranges count only if they were read. Otherwise, a
// tenant could use up other principals' effort by splitting the ports.
func (v *verdict) extraEffort(c *client, ag *agent) (work int) {
	if v.capped && !v.reused {
		work = cutEffort
	}
	if v.spared && v.resources.IsEmpty() { // otherwise, making the offer takes much longer anyway
		work += cutEffort * (1 + ag.availableBytes()/fitBytes)
	}
	if v.readRanges {
		work += c.effort * (ag.availableBytes() / fitBytes)
	}
	if shared := v.resources.Shared().Len(); shared > 0 {
		for n := c.node; n.parent != nil; n = n.parent {
			work += shared * sharedEffort
		}
	}
	return work
}

// effort is the work for a principal since the given time.
type effort struct {
	principal  string
	frameworks int // that share it
	since      time.Time
	spent      int
	waiting    bool   // in Allocator.waiting
	expiries   int    // of its filters
	refused    int    // bytes that the resources of its filters take
	visit      uint64 // the last one that compared its filters or skipped its clients
	compares   int    // in that visit
	skips      int    // in that visit
}

// enter resets the counts when a new visit begins.
func (e *effort) enter(visit uint64) {
	if e.visit != visit {
		e.visit, e.compares, e.skips = visit, 0, 0
	}
}

// share makes the work for a framework count for its principal. Without authentication, all frameworks are the same
// tenant, and there is no limit.
func (a *Allocator) share(f *framework, principal string) {
	if f.effort != nil && f.effort.principal == principal {
		return
	}
	a.unshare(f)
	if principal == "" {
		return
	}
	f.effort = a.efforts[principal]
	if f.effort == nil {
		f.effort = &effort{principal: principal}
		a.efforts[principal] = f.effort
	}
	f.effort.frameworks++
}

// unshare undoes share.
func (a *Allocator) unshare(f *framework) {
	if f.effort == nil {
		return
	}
	f.effort.frameworks--
	a.forgetIfIdle(f.effort)
	f.effort = nil
}

// forgetIfIdle removes a principal that has neither frameworks nor filters. Filters outlast their framework until the next compact.
func (a *Allocator) forgetIfIdle(e *effort) {
	if e.frameworks == 0 && e.expiries == 0 {
		delete(a.efforts, e.principal)
	}
}

// mayCompare counts the work to compare a filter with what is free on the agent. It returns false if the principal has to wait.
func (a *Allocator) mayCompare(now time.Time, f *filter, ag *agent) bool {
	e := f.client.framework.effort
	if e == nil {
		return true
	}
	e.enter(a.visits)
	e.compares++
	return e.compares <= freeCompares || a.spend(now, e, max(f.refused.bytes, ag.availableBytes())/compareBytes)
}

// skip counts the work to skip a client. It returns true, because the search has to continue.
func (s *search) skip(c *client) bool {
	if e := c.framework.effort; e != nil {
		e.enter(s.visits)
		if e.skips++; e.skips > freeSkips {
			s.spend(s.now, e, skipEffort)
		}
	}
	return true
}

// spend counts work for a principal. It returns false if the principal has to wait. Work that exceeds the limit counts in
// the next intervals, too.
func (a *Allocator) spend(now time.Time, e *effort, work int) bool {
	if e == nil {
		return true
	}
	if !e.waiting && !a.hasEffortLeft(now, e) {
		e.waiting, a.waiting, a.reorder = true, append(a.waiting, e), true
		if a.alone(e) {
			a.asked = maxAsked
		}
	}
	if !e.waiting {
		e.spent += work
	}
	return !e.waiting
}

// alone reports whether all frameworks belong to one principal.
func (a *Allocator) alone(e *effort) bool { return e.frameworks == len(a.frameworks) }

// hasEffortLeft gives a principal its effort for the intervals that have passed, and reports whether it has any.
func (a *Allocator) hasEffortLeft(now time.Time, e *effort) bool {
	if passed := now.Sub(e.since); passed >= a.settings.interval || passed < 0 {
		intervals := int(min(max(passed/a.settings.interval, 1), 1000))
		e.since, e.spent = now, max(0, e.spent-intervals*maxEffort)
	}
	return e.spent < maxEffort
}

// resume reactivates the waiting principals that have effort to spend again.
func (a *Allocator) resume(now time.Time) {
	a.waiting = slices.DeleteFunc(a.waiting, func(e *effort) bool {
		if a.alone(e) {
			e.spent = 0
		}
		e.waiting = !a.hasEffortLeft(now, e)
		a.reorder = a.reorder || !e.waiting
		return !e.waiting
	})
}
