// Package quota decides how much a role may get. A role must stay within its limits, and can't use what is guaranteed to others unless
// it borrows. In Kueue's terms, a guarantee is a nominal quota, and the whole cluster is one cohort. The package may import vector.
package quota

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Set holds the roles with a guarantee or a limit, and what they consume. A role consumes the resources reserved for it
// and its descendants, whether used or not, plus any other resources allocated to them. Revocable resources don't
// count. The guarantees of subroles are part of their parent's guarantee.
type Set struct {
	Roles    map[string]*Role // also has the ancestors of roles with a quota
	Required vector.Vector    // what has to stay free to meet all guarantees, unless it's lent
	Headroom vector.Vector    // what is free and unreserved on active agents

	Source  map[string]allocator.Quota // what the host has sent
	Lends   bool                       // true once a role lends or borrows; until then, Pool and each Role.pool are zero
	Pool    balance                    // the lendable and borrowed amounts, summed over the whole cluster
	awaited []AwaitedAmount            // the lent amounts that roles need back, as recorded by NoteAwaited
}

// Role is a role's quota. Nil stands for a role that no quota applies to.
type Role struct {
	Path      string
	Parent    *Role
	Guarantee vector.Vector
	Limits    []Limit
	consumed  vector.Vector
	Below     vector.Vector // the unmet part of its descendants' guarantees

	LendingLimit vector.Vector // the most that the role lends of its guarantee
	awaited      vector.Vector // the part of LendingLimit that the role needs back, and so doesn't lend for now
	pool         balance       // the descendants' lendable and borrowed amounts, plus what the role's own frameworks have borrowed
	contribution balance       // what the role adds to its parent's pool
}

// Limit is the most that a role may consume of one resource.
type Limit struct {
	Name   int
	Amount int64
}

// NewSet builds a Set from the host's quotas. Consumption starts at zero, so the caller has to add what the roles already consume.
func NewSet(n *vector.Names, in map[string]allocator.Quota) *Set {
	q := &Set{Roles: make(map[string]*Role), Source: in}
	for _, path := range slices.Sorted(maps.Keys(in)) {
		one := q.add(path)
		for text, amount := range in[path].Guarantees.All() {
			name := n.Of(text)
			before := one.missing(name)
			one.Guarantee.Add(name, int64(amount))
			q.passUp(one, name, before)
		}
		for name, l := range in[path].Limits.All() {
			amount, _ := l.Value()
			one.Limits = append(one.Limits, Limit{n.Of(name), int64(amount)})
		}
	}
	return q
}

func (q *Set) add(path string) *Role {
	if q.Roles[path] == nil {
		q.Roles[path] = &Role{Path: path}
		if parent, ok := resource.ParentRole(path); ok {
			q.Roles[path].Parent = q.add(parent)
		}
	}
	return q.Roles[path]
}

// IsEmpty reports whether no role has a quota.
func (q *Set) IsEmpty() bool { return len(q.Roles) == 0 }

// Of returns the quota of the role, or else of its nearest ancestor that has one.
func (q *Set) Of(role string) *Role {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if one := q.Roles[role]; one != nil {
			return one
		}
	}
	return nil
}

// Excess returns how far the role would be over its guarantee if its descendants' guarantees were met. It can be negative.
func (q *Role) Excess(name int) int64 {
	return q.consumed.Get(name) + q.Below.Get(name) - q.Guarantee.Get(name)
}

// missing returns how much has to stay free for the role and its descendants.
func (q *Role) missing(name int) int64 { return q.Below.Get(name) + max(-q.Excess(name), 0) }

// passUp updates a role's ancestors after the result of Role.missing has changed. The last argument is the previous result.
func (q *Set) passUp(one *Role, name int, before int64) {
	for change := one.missing(name) - before; change != 0; change = one.missing(name) - before {
		if one = one.Parent; one == nil {
			q.Required.Add(name, change)
			return
		}
		before = one.missing(name)
		one.Below.Add(name, change)
	}
}

// Consume adds an amount to the consumption of a role and its ancestors. If the resource is reserved, the owner argument names the
// role that it's reserved for. Consume skips that role and its ancestors, because they're already charged for the whole reservation.
func (q *Set) Consume(one *Role, owner string, name int, amount int64) {
	for at := one; at != nil && len(at.Path) > len(owner); at = at.Parent {
		before := at.missing(name)
		at.consumed.Add(name, amount)
		q.passUp(at, name, before)
	}
	if q.Lends {
		q.rebalance(one, name)
	}
}

// CountUse adds the resources in r to a role's consumption, or subtracts them if sign is -1. It also updates the spare
// vector, which holds the agent's free, unreserved amounts.
func (q *Set) CountUse(n *vector.Names, ag *allocator.Agent, spare *vector.Vector, one *Role, r resource.Resources, sign int64) {
	for x := range r.All() {
		if !vector.Counted(&x) || x.Shared {
			continue
		}
		name, owner := n.Of(x.Name), vector.ReservedFor(&x)
		q.Consume(one, owner, name, sign*int64(x.Scalar))
		if owner == "" {
			q.addSpare(ag, spare, name, -sign*int64(x.Scalar))
		}
	}
}

// CountTotal adds an agent's total resources to the set's counts, or subtracts them if sign is -1.
func (q *Set) CountTotal(n *vector.Names, ag *allocator.Agent, spare *vector.Vector, sign int64) {
	for x := range ag.Total.All() {
		switch owner := vector.ReservedFor(&x); {
		case !vector.Counted(&x):
		case owner == "":
			q.addSpare(ag, spare, n.Of(x.Name), sign*int64(x.Scalar))
		default:
			q.Consume(q.Of(owner), "", n.Of(x.Name), sign*int64(x.Scalar))
		}
	}
	for x := range ag.Converting.All() {
		q.Consume(q.Of(vector.ReservedFor(&x)), "", n.Of(x.Name), sign*int64(x.Scalar))
	}
}

// addSpare changes how much of a resource is free and unreserved on an agent.
func (q *Set) addSpare(ag *allocator.Agent, spare *vector.Vector, name int, change int64) {
	if name >= len(q.Required) { // no role has a guarantee for this resource, so it isn't tracked
		return
	}
	before := spare.Get(name)
	spare.Add(name, change)
	if ag.Active {
		q.Headroom.Add(name, max(before+change, 0)-max(before, 0))
	}
}

// Unmet returns how much is missing from the guarantees of the role and its ancestors. The role's frameworks may take
// that much from the resources that are held back for guarantees.
func (q *Role) Unmet(name int) (sum int64) {
	for ; q != nil; q = q.Parent {
		sum += max(-q.Excess(name), 0)
	}
	return sum
}

// AnyUnmet reports whether the role or an ancestor has an unmet guarantee. If withSubroles is set, it checks descendants too.
func (q *Set) AnyUnmet(one *Role, withSubroles bool) bool {
	if one == nil {
		return false
	}
	for name, required := range q.Required {
		if required > 0 && (one.Unmet(name) > 0 || withSubroles && one.Below.Get(name) > 0) {
			return true
		}
	}
	return false
}

// Surplus returns how much of a resource is free beyond what guarantees need. It can be negative.
func (q *Set) Surplus(name int) int64 {
	if q.Required.Get(name) == 0 {
		return math.MaxInt64 / 2
	}
	if q.Lends {
		return q.Pool.surplus(name, q.Headroom.Get(name)-q.Required.Get(name))
	}
	return q.Headroom.Get(name) - q.Required.Get(name)
}

// Room returns how much more of a resource a role can get, and the reason why it can't get more. The result leaves
// enough for other roles' guarantees, both in the whole cluster and under each limit.
func (q *Set) Room(one *Role, owner string, name int) (int64, allocator.ReasonCode) {
	return q.RoomFor(one, owner, name, false)
}

// RoomFor is like Room, but if borrow is set, the result includes what other roles lend.
func (q *Set) RoomFor(one *Role, owner string, name int, borrow bool) (int64, allocator.ReasonCode) {
	if q.Lends {
		return q.roomWithLending(one, owner, name, borrow)
	}
	room, wanted := int64(math.MaxInt64), int64(0)
	for ; one != nil && len(one.Path) > len(owner); one = one.Parent {
		for _, l := range one.Limits {
			if l.Name == name {
				left := l.Amount - one.consumed.Get(name)
				room = min(room, left, max(left-one.Below.Get(name), 0)+wanted)
			}
		}
		wanted += max(-one.Excess(name), 0)
	}
	if free := max(q.Surplus(name), 0) + wanted; owner == "" && free < room {
		return free, allocator.ReasonQuotaHeadroom
	}
	return max(room, 0), allocator.ReasonQuotaLimit
}

// Limited reports whether the role or one of its ancestors has a limit.
func (q *Role) Limited() bool { return q != nil && (len(q.Limits) > 0 || q.Parent.Limited()) }

// Exhausted reports whether the role has reached its limit of cpus or mem.
func (q *Role) Exhausted() bool {
	return q != nil && slices.ContainsFunc(q.Limits, func(l Limit) bool {
		return l.Name <= vector.Mem && q.consumed.Get(l.Name) >= l.Amount
	})
}

// Reduce returns the part of the resources that a role can get. It cuts scalars down to what fits, and drops indivisible resources that
// don't fit. It also returns why the first resource was cut, or "". If borrow is set, the role can also get what other roles lend.
func (q *Set) Reduce(n *vector.Names, one *Role, r resource.Resources, borrow bool) (resource.Resources, allocator.ReasonCode, error) {
	if q.IsEmpty() {
		return r, "", nil
	}
	var (
		excess = make([]resource.Resource, 0, 4)
		reason allocator.ReasonCode
		last   string // the previous resource's name; resources are sorted by name
		given  int64  // the amount given so far of the resource with that name
	)
	for x := range r.All() {
		if x.Name != last {
			last, given = x.Name, 0
		}
		if room, why := q.RoomFor(one, vector.ReservedFor(&x), n.Of(x.Name), borrow); vector.Counted(&x) && room < math.MaxInt64 {
			kept := x.Scalar
			if room -= given; int64(kept) > room {
				kept, reason = part(&x, room), cmp.Or(reason, why)
				x.Scalar -= kept
				excess = append(excess, x)
			}
			given += int64(kept)
		}
	}
	if reason == "" {
		return r, "", nil
	}
	over, err := resource.New(excess...)
	cut := r.Minus(over) // subtracting the excess avoids reading the ports, which can have thousands of ranges
	if lost := func(name string) bool { return cut.Amount(name) == 0 && r.Amount(name) > 0 }; Ordinary(cut) && (lost("cpus") || lost("mem")) {
		cut = resource.Resources{} // without cpus or mem, no task could use the rest, so leave it for other roles
	}
	return cut, reason, err
}

// Ordinary reports whether none of the resources is reserved or revocable.
func Ordinary(r resource.Resources) bool { return r.Reserved().IsEmpty() && r.Revocable().IsEmpty() }

func part(x *resource.Resource, room int64) resource.Scalar {
	switch {
	case x.IsWhole() || room < 0:
		return 0
	case x.Name == "gpus":
		return resource.Scalar(room - room%1000)
	default:
		return resource.Scalar(room)
	}
}

// Helps reports whether any of an agent's spare resources would count toward an unmet guarantee of the role.
func (q *Role) Helps(spare vector.Vector) bool {
	for name, amount := range spare {
		if amount > 0 && q.Unmet(name) > 0 {
			return true
		}
	}
	return false
}

// DescribeLimits returns one line of text for each limit of the role and its ancestors.
func (q *Role) DescribeLimits(n *vector.Names) []string {
	var out []string
	for ; q != nil; q = q.Parent {
		for _, l := range q.Limits {
			line := fmt.Sprintf("%s has %s of %s %s", q.Path, resource.Scalar(q.consumed.Get(l.Name)), resource.Scalar(l.Amount), n.List[l.Name])
			if kept := q.Below.Get(l.Name); kept > 0 {
				line += fmt.Sprintf(" and keeps %s for the guarantees of its subroles", resource.Scalar(kept))
			}
			out = append(out, line)
		}
	}
	return out
}

// HasGuarantee reports whether the role or one of its ancestors has a guarantee for the resource.
func (q *Role) HasGuarantee(name int) bool {
	return q != nil && (q.Guarantee.Get(name) > 0 || q.Parent.HasGuarantee(name))
}

// WithinGuarantee reports whether the role or one of its ancestors is within its guarantee for a resource, as measured by Excess.
func (q *Role) WithinGuarantee(name int) bool {
	return q != nil && (q.Excess(name) <= 0 || q.Parent.WithinGuarantee(name))
}

// OverLimit reports whether any role is over its limit, or would be if its descendants' guarantees were met.
func (q *Set) OverLimit() bool {
	for _, one := range q.Roles {
		if slices.ContainsFunc(one.Limits, one.Exceeds) {
			return true
		}
	}
	return false
}

// Exceeds reports whether the role is over the limit, or would be if its descendants had their guarantees.
func (q *Role) Exceeds(l Limit) bool {
	left := l.Amount - q.consumed.Get(l.Name)
	return left < 0 || q.pool.Covered(l.Name, left-q.Below.Get(l.Name)) < 0
}
