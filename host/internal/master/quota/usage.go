package quota

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Role is what a role and its descendants have.
type Role struct {
	// Allocated is in use by tasks, Offered is in offers, and Reserved is reserved for them.
	Allocated, Offered, Reserved resource.Quantities
	// Consumed counts towards the quota: what is reserved, and what else is allocated and not revocable.
	Consumed resource.Quantities

	subscribed, wanting bool // whether there is such a framework; only for roles with a quota
}

// Usage adds up what the roles of a cluster have.
type Usage struct {
	// Roles has the roles that have resources, and their ancestors.
	Roles map[string]Role
	// Agents is the number of agents.
	Agents int

	quotas    Set
	promised  resource.Quantities // to all roles together
	missing   int                 // agents
	capacity  resource.Quantities // of all agents
	revocable resource.Quantities // on top of that
	unused    resource.Quantities // on active agents, without reservations
}

// NewUsage returns the usage of an empty cluster, whose master is waiting for so many agents.
func NewUsage(quotas Set, missingAgents int) *Usage {
	return &Usage{Roles: map[string]Role{}, quotas: quotas, promised: quotas.promised()[""], missing: missingAgents}
}

// AddAgent counts what an agent has, and the part that can be offered now.
func (u *Usage) AddAgent(total, free resource.Resources) {
	u.capacity, u.unused = plus(u.capacity, total.NonRevocable().Scalars()), plus(u.unused, free.Unreserved().NonRevocable().Scalars())
	u.Agents, u.revocable = u.Agents+1, plus(u.revocable, total.Revocable().Scalars())
	for _, role := range total.Roles() {
		part := total.ReservedTo(role)
		u.change(role, func(_ string, r *Role) {
			r.Reserved, r.Consumed = plus(r.Reserved, part.Cardinalities()), plus(r.Consumed, part.Scalars())
		})
	}
}

// AddUse counts what a framework uses and is offered on an agent.
func (u *Usage) AddUse(used, offered resource.Resources) {
	for role, part := range used.ByAllocationRole {
		u.change(role, func(name string, r *Role) {
			more := part.Filter(func(x resource.Resource) bool {
				return !x.Revocable && !x.Shared && (len(x.Reservations) == 0 || !resource.IsSubrole(x.ReservationRole(), name))
			})
			r.Allocated, r.Consumed = plus(r.Allocated, part.Cardinalities()), plus(r.Consumed, more.Scalars())
		})
	}
	u.unused = plus(u.unused, offered.Unreserved().NonRevocable().Scalars())
	for role, all := range offered.ByAllocationRole {
		part := all.Cardinalities()
		u.change(role, func(_ string, r *Role) { r.Offered = plus(r.Offered, part) })
	}
}

// AddSubscription counts a framework in a role.
func (u *Usage) AddSubscription(role string, wantsOffers bool) {
	for name := range Lineage(role) {
		if _, found := u.quotas[name]; found {
			r := u.Roles[name]
			r.subscribed, r.wanting = true, r.wanting || wantsOffers
			u.Roles[name] = r
		}
	}
}

func (u *Usage) change(role string, do func(name string, r *Role)) {
	var r Role
	for name := range Lineage(role) {
		r = u.Roles[name]
		do(name, &r)
		u.Roles[name] = r
	}
}

// Share returns the largest fraction of any of the cluster's resources that a role uses or is offered.
func (u *Usage) Share(role string) (share float64) {
	held := plus(u.Roles[role].Allocated, u.Roles[role].Offered)
	for name, total := range plus(u.capacity, u.revocable).All() {
		share = max(share, held.Get(name).Float()/total.Float())
	}
	return share
}

// Shortfall says in one line why a role has less than its guarantee, or returns "". blocked is set if it couldn't get
// the rest even if its frameworks asked for it.
func (u *Usage) Shortfall(role string) (text string, blocked bool) {
	r := u.Roles[role]
	lacks := u.quotas[role].Guarantees.Minus(r.Consumed)
	if lacks.IsEmpty() {
		return "", false
	}
	why := u.obstacle(role, lacks.Minus(r.Offered))
	switch {
	case why != "":
		blocked = true
	case !r.subscribed:
		why = "no framework is subscribed to the role"
	case r.Offered.Contains(lacks):
		why = "its frameworks have offers for that, but haven't used them"
	case !r.wanting:
		why = "its frameworks are disconnected or have suppressed offers"
	default:
		why = "that much is unused, but its frameworks have declined it or can't be offered it (see `mezzo explain FRAMEWORK`)"
	}
	return fmt.Sprintf("%s is short of its guarantee by %s, because %s.", role, lacks, why), blocked
}

// obstacle returns what keeps a role from being offered so much more, or "".
func (u *Usage) obstacle(role string, lacks resource.Quantities) string {
	if u.missing > 0 && !lacks.IsEmpty() {
		return fmt.Sprintf("the master is new, and still waiting for %d of its agents", u.missing)
	}
	for name, amount := range lacks.All() {
		amount += u.Roles[role].Offered.Get(name)
		for above := range Lineage(role) {
			if has, limit := u.Roles[above].Consumed.Get(name), u.quotas[above].Limits.Get(name); !limit.Covers(has + amount) {
				return fmt.Sprintf("%s already consumes %s of its limit of %s %s", above, has, limit, name)
			}
		}
		switch {
		case u.promised.Get(name) > u.capacity.Get(name):
			return fmt.Sprintf("all guarantees add up to %s %s, and the cluster has only %s", u.promised.Get(name), name, u.capacity.Get(name))
		case amount > u.unused.Get(name):
			return fmt.Sprintf("tasks, reservations and inactive agents leave only %s %s", u.unused.Get(name), name)
		}
	}
	return ""
}
