package allocator

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// RoleObstacle returns why the framework takes no offers in the role: ReasonInactive or ReasonSuppressed.
// It returns "" if the framework does take offers. The role must be one of the framework's.
func RoleObstacle(f *Framework, role string) ReasonCode {
	switch {
	case !f.Active:
		return ReasonInactive
	case slices.Contains(f.Suppressed, role):
		return ReasonSuppressed
	default:
		return ""
	}
}

// AgentObstacle returns why the framework must not be offered anything on the agent in the role, no matter
// what's free there. It returns "" if offers are possible. Resources.AllocatableTo and Capabilities.Usable
// then determine what an offer can contain.
func AgentObstacle(f *Framework, role string, a *Agent) ReasonCode {
	switch {
	case !a.Active:
		return ReasonAgentInactive
	case a.Remote && !f.Capabilities.RegionAware:
		return ReasonRegion
	case !f.Capabilities.GPUResources && a.Total.Amount("gpus") > 0,
		f.Capabilities.MultiRole && !a.Capabilities.MultiRole,
		!a.Capabilities.HierarchicalRole && strings.Contains(role, "/"):
		return ReasonCapability
	}
	if constraints, found := f.Constraints[role]; found && !constraints.Match(a) {
		return ReasonConstraint
	}
	return ""
}

// Refusal returns why the framework can't be offered these resources of the agent in the role, or "" if it can. It
// doesn't check whether they're free. The master refuses allocations with these reasons.
func Refusal(f *Framework, role string, a *Agent, r resource.Resources) string {
	why := RoleObstacle(f, role)
	if why == "" {
		why = AgentObstacle(f, role, a)
	}
	if why != "" {
		return codeTexts[why]
	}
	if rest := r.Minus(r.AllocatableTo(role)); !rest.IsEmpty() {
		return codeTexts[ReasonReserved] + ": " + rest.String()
	}
	if rest := r.Minus(f.Capabilities.Usable(r)); !rest.IsEmpty() {
		return "The framework lacks the capability for " + rest.String()
	}
	return ""
}

// Usable returns the resources that a framework with these capabilities understands. It leaves out revocable
// resources, shared volumes and refined reservations if the framework lacks the capability for them.
func (c Capabilities) Usable(r resource.Resources) resource.Resources {
	if c.RevocableResources && c.SharedResources && c.ReservationRefinement {
		return r
	}
	return r.Filter(func(x resource.Resource) bool {
		return (c.RevocableResources || !x.Revocable) &&
			(c.SharedResources || !x.Shared) &&
			(c.ReservationRefinement || len(x.Reservations) <= 1)
	})
}

// Mesos's default for --min_allocatable_resources: an offer needs at least one of these amounts.
const (
	leastCPUs = resource.Scalar(10)     // 0.01
	leastMem  = resource.Scalar(32_000) // 32 MB
)

// offerable returns what the framework can be offered out of free. If that's nothing, it returns the reason,
// along with its expiration time if it has one.
func (m *mirror) offerable(
	now time.Time, a *mirrorAgent, free resource.Resources, f *Framework, role string, quota *consumption,
) (r resource.Resources, why ReasonCode, until time.Time) {
	if why := RoleObstacle(f, role); why != "" {
		return resource.Resources{}, why, time.Time{}
	}
	if why := AgentObstacle(f, role, &a.Agent); why != "" {
		return resource.Resources{}, why, time.Time{}
	}
	r = free.AllocatableTo(role)
	if r.IsEmpty() && !free.IsEmpty() {
		return resource.Resources{}, ReasonReserved, time.Time{}
	}
	r, cut := quota.cut(role, f.Capabilities.Usable(r))
	switch {
	case r.NonShared().IsEmpty() && cut:
		return resource.Resources{}, ReasonQuotaLimit, time.Time{}
	case r.NonShared().IsEmpty():
		return resource.Resources{}, ReasonNothingFree, time.Time{}
	case !worthwhile(r, f, role):
		return resource.Resources{}, ReasonTooSmall, time.Time{}
	}
	for _, x := range m.live(now, filterKey{f.ID, role, a.ID}) {
		if x.refused.Contains(r) {
			return resource.Resources{}, ReasonFiltered, x.until
		}
	}
	return r, "", time.Time{}
}

// worthwhile reports whether the resources reach the minimum for an offer.
func worthwhile(r resource.Resources, f *Framework, role string) bool {
	sets, own := f.MinAllocatable[role]
	if !own {
		return r.Amount("cpus") >= leastCPUs || r.Amount("mem") >= leastMem
	}
	amounts := r.Cardinalities()
	return len(sets) == 0 || slices.ContainsFunc(sets, amounts.Contains)
}

// consumption is what counts against quotas: all reservations, and everything allocated without a
// reservation.
type consumption struct {
	quotas map[string]Quota
	used   map[string]resource.Quantities // by role, only for roles with a quota
}

func (m *mirror) consumption() *consumption {
	c := &consumption{quotas: m.quotas, used: map[string]resource.Quantities{}}
	if len(m.quotas) == 0 {
		return c
	}
	for _, a := range m.agents {
		for x := range a.Total.Reserved().NonRevocable().All() {
			c.add(x.ReservationRole(), x)
		}
		for x := range a.Converting.All() {
			c.add(x.ReservationRole(), x)
		}
		for _, use := range a.uses {
			for x := range use.Unreserved().NonRevocable().All() {
				c.add(x.Role, x)
			}
		}
	}
	return c
}

// add counts a resource for the role and its ancestors.
func (c *consumption) add(role string, x resource.Resource) {
	one, err := resource.NewQuantities(resource.Quantity{Name: x.Name, Amount: x.Quantity()})
	if err != nil {
		return
	}
	for above, ok := role, true; ok; above, ok = resource.ParentRole(above) {
		if _, has := c.quotas[above]; !has {
			continue
		}
		if sum, err := c.used[above].Add(one); err == nil {
			c.used[above] = sum
		}
	}
}

// take counts an offer.
func (c *consumption) take(role string, r resource.Resources) {
	if len(c.quotas) == 0 {
		return
	}
	for x := range r.Unreserved().NonRevocable().All() {
		c.add(role, x)
	}
}

// cut reduces unreserved resources to what the role's limits allow, and reports whether it had to.
func (c *consumption) cut(role string, r resource.Resources) (left resource.Resources, less bool) {
	if len(c.quotas) == 0 {
		return r, false
	}
	var items []resource.Resource
	for x := range r.All() {
		room := c.room(role, x.Name)
		counts := len(x.Reservations) == 0 && !x.Revocable
		switch {
		case !counts || x.Quantity() <= room:
		case x.Kind != resource.KindScalar || x.IsWhole() || room == 0:
			less = true
			continue
		default:
			x.Scalar, less = room, true
		}
		items = append(items, x)
	}
	left, err := resource.New(items...)
	if err != nil { // can't happen: a part of valid resources is valid
		return resource.Resources{}, true
	}
	return left, less
}

// room returns how much of the named resource fits under the limits of the role and its ancestors.
func (c *consumption) room(role, name string) resource.Scalar {
	room := resource.Limits{}.Room(name, 0)
	for above, ok := role, true; ok; above, ok = resource.ParentRole(above) {
		if q, has := c.quotas[above]; has {
			room = min(room, q.Limits.Room(name, c.used[above].Get(name)))
		}
	}
	return room
}
