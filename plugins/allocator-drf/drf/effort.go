package drf

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A principal can have thousands of frameworks and roles that are never content with what an agent has. Nobody else
// would get offers while the allocator asks them all about each agent, so it limits the work for each principal. Agents
// that a client couldn't be asked about are looked at again in the next cycle.

const (
	// maxEffort is how much work is done for a principal in an allocation interval. That takes a few tens of
	// milliseconds, and is enough to ask 200,000 times whether a client can be offered an agent.
	maxEffort = 5_000_000
	// fitEffort is the work for one of these questions, without constraints.
	fitEffort = 25
	// maxAsked is how many clients one call of Allocate may ask. Then updates have their turn.
	maxAsked = 100_000
	// maxFilters is how many filters of a principal may last longer than an interval. Each takes over 100 bytes.
	maxFilters = 250_000
)

// effortOf returns the work to ask whether a client with these minimums can be offered an agent.
func effortOf(minimums []resource.Quantities) int {
	return fitEffort * (1 + len(minimums)/4)
}

// effort is the work for a principal since the given time.
type effort struct {
	principal  string
	frameworks int // that share it
	since      time.Time
	spent      int
	expiries   int // of its filters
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
	if f.effort.frameworks--; f.effort.frameworks == 0 {
		delete(a.efforts, f.effort.principal)
	}
	f.effort = nil
}

// count adds to the number of the principal's expiries, and reports whether it has too many.
func (e *effort) count(expiries int) (tooMany bool) {
	if e == nil {
		return false
	}
	e.expiries += expiries
	return e.expiries > maxFilters
}

// spend counts work for a principal. It returns false if the principal has to wait. Work that exceeds the limit counts in
// the next intervals, too.
func (a *Allocator) spend(now time.Time, e *effort, work int) bool {
	if e == nil {
		return true
	}
	if passed := now.Sub(e.since); passed >= a.settings.interval || passed < 0 {
		intervals := int(min(max(passed/a.settings.interval, 1), 1000))
		e.since, e.spent = now, max(0, e.spent-intervals*maxEffort)
	}
	if e.spent >= maxEffort {
		return false
	}
	e.spent += work
	return true
}
