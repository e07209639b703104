package cluster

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
	// MaxEffort is how much work is done for a principal in an allocation interval. That takes a few tens of
	// milliseconds, and is enough to ask 200,000 times whether a client can be offered an agent.
	MaxEffort = 5_000_000
	// FitEffort is the work for one of these questions, without constraints.
	FitEffort = 25
	// fitResources is how many of an agent's resources FitEffort covers. Reservations and volumes can add hundreds.
	fitResources = 8
	// FitBytes is how many bytes of resources can be read for each additional FitEffort. Tasks can split the ports into thousands of ranges.
	FitBytes = 2 << 10
	// CutEffort is the extra work to reduce the resources to a quota.
	CutEffort = 4 * FitEffort
	// SharedEffort is the work to count a shared volume of an offer in one node of the tree, and to take it out again.
	SharedEffort = 2 * FitEffort
	// SkipEffort is the work to skip a client. The first FreeSkips of a principal on an agent don't count.
	SkipEffort = 10
	FreeSkips  = 256
	// MaxAsked is how many clients one call of Allocate may ask. Then updates have their turn.
	MaxAsked = 100_000
	// FreeCompares is how many of a principal's filters on an agent are compared with what's free before that counts as work.
	FreeCompares = 16
	// CompareBytes is how many bytes of resources can be compared for a unit of work.
	CompareBytes = 64
)

// effortOf returns the work to ask whether a client with these minimums can be offered an agent.
func effortOf(minimums []resource.Quantities) int {
	return FitEffort * (1 + len(minimums)/4)
}

// Effort is the work for a principal since the given time.
type Effort struct {
	principal  string
	frameworks int // that share it
	since      time.Time
	Spent      int
	throttled  bool   // in State.Throttled
	Expiries   int    // of its filters
	Refused    int    // bytes that the resources of its filters take
	visit      uint64 // the last one that compared its filters or skipped its clients
	Compares   int    // in that visit
	Skips      int    // in that visit
}

// Enter resets the counts when a new visit begins.
func (e *Effort) Enter(visit uint64) {
	if e.visit != visit {
		e.visit, e.Compares, e.Skips = visit, 0, 0
	}
}

// joinEffort makes the work for a framework count for its principal. Without authentication, all frameworks are the same
// tenant, and there is no limit.
func (st *State) joinEffort(f *Framework, principal string) {
	if f.Effort != nil && f.Effort.principal == principal {
		return
	}
	st.leaveEffort(f)
	if principal == "" {
		return
	}
	f.Effort = st.Efforts[principal]
	if f.Effort == nil {
		f.Effort = &Effort{principal: principal}
		st.Efforts[principal] = f.Effort
	}
	f.Effort.frameworks++
}

// leaveEffort undoes joinEffort.
func (st *State) leaveEffort(f *Framework) {
	if f.Effort == nil {
		return
	}
	f.Effort.frameworks--
	st.forgetIfIdle(f.Effort)
	f.Effort = nil
}

// forgetIfIdle removes a principal that has neither frameworks nor filters. Filters outlast their framework until the next Compact.
func (st *State) forgetIfIdle(e *Effort) {
	if e.frameworks == 0 && e.Expiries == 0 {
		delete(st.Efforts, e.principal)
	}
}

// Spend counts work for a principal. It returns false if the principal has to wait. Work that exceeds the limit counts in
// the next intervals, too.
func (st *State) Spend(now time.Time, e *Effort, work int) bool {
	if e == nil {
		return true
	}
	if !e.throttled && !st.hasEffortLeft(now, e) {
		e.throttled, st.Throttled, st.Reorder = true, append(st.Throttled, e), true
		if st.alone(e) {
			st.Asked = MaxAsked
		}
	}
	if !e.throttled {
		e.Spent += work
	}
	return !e.throttled
}

// alone reports whether all frameworks belong to one principal.
func (st *State) alone(e *Effort) bool { return e.frameworks == len(st.Frameworks) }

// hasEffortLeft gives a principal its effort for the intervals that have passed, and reports whether it has any.
func (st *State) hasEffortLeft(now time.Time, e *Effort) bool {
	if passed := now.Sub(e.since); passed >= st.Interval || passed < 0 {
		intervals := int(min(max(passed/st.Interval, 1), 1000))
		e.since, e.Spent = now, max(0, e.Spent-intervals*MaxEffort)
	}
	return e.Spent < MaxEffort
}

// Resume reactivates the throttled principals that have effort to spend again.
func (st *State) Resume(now time.Time) {
	st.Throttled = slices.DeleteFunc(st.Throttled, func(e *Effort) bool {
		if st.alone(e) {
			e.Spent = 0
		}
		e.throttled = !st.hasEffortLeft(now, e)
		st.Reorder = st.Reorder || !e.throttled
		return !e.throttled
	})
}
