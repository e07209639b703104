package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A principal can have thousands of frameworks and roles that reject every agent. Checking each agent against all of them
// would delay everybody else's offers, so the allocator limits its work for each principal. A principal that reaches the
// limit is "throttled" until the next interval. Any agents that its clients missed are visited again in the next cycle.
//
// If there is only one principal, it isn't made to wait. Reaching the limit just makes Allocate return, so that the
// allocator can learn of new frameworks.
//
// Even skipping thousands of clients on each agent takes seconds, so a throttled principal's clients are left out of the tree's sort order.

const (
	// MaxEffort is a principal's budget of work units per allocation interval. It amounts to a few tens of
	// milliseconds, which is enough for 200,000 checks of whether a client can be offered an agent.
	MaxEffort = 5_000_000
	// FitEffort is the cost of checking whether one agent can be offered to one client, if the client has no constraints.
	FitEffort = 25
	// A check costs another FitEffort for every fitResources resources on the agent. Reservations and volumes can add hundreds.
	fitResources = 8
	// Reading an agent's resources costs another FitEffort for every FitBytes bytes. The resources can be large,
	// because tasks can split the agent's ports into thousands of ranges.
	FitBytes = 2 << 10
	// CutEffort is the extra cost of trimming an offer to fit a quota.
	CutEffort = 4 * FitEffort
	// SharedEffort is the cost of adding an offer's shared volume to one node of the tree, and removing it later.
	SharedEffort = 2 * FitEffort
	// SkipEffort is the cost of skipping a client. On each agent, a principal's first FreeSkips skips cost nothing.
	SkipEffort = 10
	FreeSkips  = 256
	// MaxAsked is how many clients one call of Allocate may consider. Allocate then returns, so that updates can be applied.
	MaxAsked = 100_000
	// FreeCompares is how many of a principal's filters on an agent can be checked at no cost. Further checks count as work.
	FreeCompares = 16
	// Comparing resources costs one unit of work for every CompareBytes bytes.
	CompareBytes = 64
)

// effortOf returns the cost of checking an agent against a client that requires the given minimum resources.
func effortOf(minimums []resource.Quantities) int {
	return FitEffort * (1 + len(minimums)/4)
}

// Effort tracks the work that the allocator has recently done for a principal.
type Effort struct {
	principal  string
	frameworks int // number of frameworks that share this Effort
	since      time.Time
	Spent      int
	throttled  bool   // this Effort is in State.Throttled
	Expiries   int    // number of the principal's entries in State.Expiries
	Refused    int    // bytes taken by the resources in the principal's filters
	visit      uint64 // the allocator's last visit to an agent that checked this principal's filters or skipped its clients
	Compares   int    // number of filters compared in that visit
	Skips      int    // number of clients skipped in that visit
}

// Enter resets Compares and Skips if the allocator has begun a new visit to an agent.
func (e *Effort) Enter(visit uint64) {
	if e.visit != visit {
		e.visit, e.Compares, e.Skips = visit, 0, 0
	}
}

// joinEffort links a framework to its principal's Effort. A framework without a principal gets no limit, because
// without authentication all frameworks are the same tenant.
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
		e.throttled, st.Throttled, st.reorder = true, append(st.Throttled, e), true
		if st.alone(e) {
			st.Asked = MaxAsked
		}
	}
	if !e.throttled {
		e.Spent += work
	}
	return !e.throttled
}

// alone reports whether e's principal owns all the frameworks.
func (st *State) alone(e *Effort) bool { return e.frameworks == len(st.Frameworks) }

// hasEffortLeft refills a principal's work budget for the intervals that have passed, and reports whether any of it is left.
func (st *State) hasEffortLeft(now time.Time, e *Effort) bool {
	if passed := now.Sub(e.since); passed >= st.Interval || passed < 0 {
		intervals := int(min(max(passed/st.Interval, 1), 1000))
		e.since, e.Spent = now, max(0, e.Spent-intervals*MaxEffort)
	}
	return e.Spent < MaxEffort
}

// SortTree sorts the tree again if a principal has been throttled or resumed since the last call.
func (st *State) SortTree() {
	if st.reorder {
		st.reorder = false
		st.Tree.Recompute(st.Tree.Root)
	}
}

// Resume stops throttling the principals whose work budget has refilled enough to continue.
func (st *State) Resume(now time.Time) {
	st.Throttled = slices.DeleteFunc(st.Throttled, func(e *Effort) bool {
		if st.alone(e) {
			e.Spent = 0
		}
		e.throttled = !st.hasEffortLeft(now, e)
		st.reorder = st.reorder || !e.throttled
		return !e.throttled
	})
}
