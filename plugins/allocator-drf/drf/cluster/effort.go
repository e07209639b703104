package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A principal can have thousands of frameworks and roles that reject every agent. Asking them all about each agent
// would delay everybody else's offers, so the allocator limits the work that it does for each principal. If the limit
// keeps it from asking a client about an agent, it visits that agent again in the next cycle.
//
// If there is only one principal, it doesn't wait for the next interval. Reaching its limit only ends the call of
// Allocate, so that the allocator can learn of new frameworks.
//
// Even skipping thousands of clients on each agent takes seconds, so a throttled principal's clients are taken out of the tree's order.

const (
	// MaxEffort is how much work is done for a principal in an allocation interval. That takes a few tens of
	// milliseconds, and is enough to ask 200,000 times whether a client can be offered an agent.
	MaxEffort = 5_000_000
	// FitEffort is the work to ask once whether a client without constraints can be offered an agent.
	FitEffort = 25
	// fitResources is how many of an agent's resources FitEffort covers. Reservations and volumes can add hundreds.
	fitResources = 8
	// FitBytes is how many bytes of resources can be read for each additional FitEffort. Tasks can split the ports into thousands of ranges.
	FitBytes = 2 << 10
	// CutEffort is the extra work to reduce the resources to a quota.
	CutEffort = 4 * FitEffort
	// SharedEffort is the work to count a shared volume of an offer in one node of the tree, and to take it out again.
	SharedEffort = 2 * FitEffort
	// SkipEffort is the work to skip a client. On each agent, a principal's first FreeSkips skips cost nothing.
	SkipEffort = 10
	FreeSkips  = 256
	// MaxAsked is how many clients one call of Allocate may ask. After that, Allocate returns, so that updates can be applied.
	MaxAsked = 100_000
	// FreeCompares is how many of a principal's filters on an agent can be checked at no cost. Further checks count as work.
	FreeCompares = 16
	// CompareBytes is how many bytes of resources can be compared for a unit of work.
	CompareBytes = 64
)

// effortOf returns the work to ask whether a client with these minimums can be offered an agent.
func effortOf(minimums []resource.Quantities) int {
	return FitEffort * (1 + len(minimums)/4)
}

// Effort tracks the work that the allocator has recently done for a principal.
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

// Spend charges work to a principal. It returns false if the principal has to wait. Work beyond the limit carries over
// into the next intervals.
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

// hasEffortLeft refills a principal's effort for the intervals that have passed, and reports whether any effort is left.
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
