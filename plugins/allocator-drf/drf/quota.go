package drf

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// quotas has the roles with a guarantee or a limit, and what they consume. A role consumes what is reserved
// for it and its descendants, whether used or not, and what else is allocated to them. Revocable resources
// don't count. The guarantees of subroles are part of their parent's.
type quotas struct {
	roles    map[string]*quota // also has the ancestors of roles with a quota
	required vector            // what has to stay free to meet all guarantees, unless it's lent
	headroom vector            // what is free and unreserved on active agents

	source map[string]allocator.Quota // what the host has sent
	lends  bool                       // a role lends, or something has been borrowed; until then, all balances are zero
	pool   balance                    // of the whole cluster
	needs  []need                     // the entries of all roles' needed
}

// quota is a role's quota. Nil stands for a role that no quota applies to.
type quota struct {
	path      string
	parent    *quota
	guarantee vector
	limits    []limit
	consumed  vector
	below     vector // what is missing for the guarantees of its descendants

	lend   vector  // the most that it lends
	needed vector  // how much less than that it lends for now, because it's waiting for resources itself
	pool   balance // of its descendants, and of what its own frameworks have borrowed
	passed balance // its part of the parent's pool
}

type limit struct {
	name   int
	amount int64
}

// newQuotas converts the quotas. The caller has to count what roles consume.
func newQuotas(n *names, in map[string]allocator.Quota) *quotas {
	q := &quotas{roles: make(map[string]*quota), source: in}
	for _, path := range slices.Sorted(maps.Keys(in)) {
		one := q.add(path)
		for text, amount := range in[path].Guarantees.All() {
			name := n.of(text)
			before := one.missing(name)
			one.guarantee.add(name, int64(amount))
			q.passUp(one, name, before)
		}
		for name, l := range in[path].Limits.All() {
			amount, _ := l.Value()
			one.limits = append(one.limits, limit{n.of(name), int64(amount)})
		}
	}
	return q
}

func (q *quotas) add(path string) *quota {
	if q.roles[path] == nil {
		q.roles[path] = &quota{path: path}
		if parent, ok := resource.ParentRole(path); ok {
			q.roles[path].parent = q.add(parent)
		}
	}
	return q.roles[path]
}

func (q *quotas) isEmpty() bool { return len(q.roles) == 0 }

// of returns the quota of the role, or else of its nearest ancestor that has one.
func (q *quotas) of(role string) *quota {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if one := q.roles[role]; one != nil {
			return one
		}
	}
	return nil
}

// excess returns how much more than its guarantee the role has once its descendants have theirs. It can be negative.
func (q *quota) excess(name int) int64 {
	return q.consumed.get(name) + q.below.get(name) - q.guarantee.get(name)
}

// missing returns how much has to stay free for the role and its descendants.
func (q *quota) missing(name int) int64 { return q.below.get(name) + max(-q.excess(name), 0) }

// passUp tells the ancestors that a role is now missing another amount than before.
func (q *quotas) passUp(one *quota, name int, before int64) {
	for change := one.missing(name) - before; change != 0; change = one.missing(name) - before {
		if one = one.parent; one == nil {
			q.required.add(name, change)
			return
		}
		before = one.missing(name)
		one.below.add(name, change)
	}
}

// consume adds an amount to what a role and its ancestors consume. If it's reserved, the owner of the reservation and
// the owner's ancestors are left out, because they consume it all the time.
func (q *quotas) consume(one *quota, owner string, name int, amount int64) {
	for at := one; at != nil && len(at.path) > len(owner); at = at.parent {
		before := at.missing(name)
		at.consumed.add(name, amount)
		q.passUp(at, name, before)
	}
	if q.lends {
		q.rebalance(one, name)
	}
}

// ownerOf returns the role that a resource is reserved for, or "".
func ownerOf(x *resource.Resource) string {
	if len(x.Reservations) == 0 {
		return ""
	}
	return x.ReservationRole()
}

// counted reports whether quotas apply to a resource.
func counted(x *resource.Resource) bool { return x.Kind == resource.KindScalar && !x.Revocable }

// countUse counts resources of an agent as allocated to a client, or no longer if sign is -1.
func (q *quotas) countUse(n *names, ag *agent, c *client, r resource.Resources, sign int64) {
	for x := range r.All() {
		if !counted(&x) || x.Shared {
			continue
		}
		name, owner := n.of(x.Name), ownerOf(&x)
		q.consume(c.node.quota, owner, name, sign*int64(x.Scalar))
		if owner == "" {
			q.spare(ag, name, -sign*int64(x.Scalar))
		}
	}
}

// countTotal counts what an agent has, or no longer if sign is -1.
func (q *quotas) countTotal(n *names, ag *agent, sign int64) {
	for x := range ag.Total.All() {
		switch owner := ownerOf(&x); {
		case !counted(&x):
		case owner == "":
			q.spare(ag, n.of(x.Name), sign*int64(x.Scalar))
		default:
			q.consume(q.of(owner), "", n.of(x.Name), sign*int64(x.Scalar))
		}
	}
	for x := range ag.Converting.All() {
		q.consume(q.of(ownerOf(&x)), "", n.of(x.Name), sign*int64(x.Scalar))
	}
	for _, l := range ag.loans {
		q.countLoan(ag, l, sign)
	}
}

// spare changes how much of a resource is free and unreserved on an agent.
func (q *quotas) spare(ag *agent, name int, change int64) {
	if name >= len(q.required) { // nobody has a guarantee for it
		return
	}
	before := ag.spare.get(name)
	ag.spare.add(name, change)
	if ag.Active {
		q.headroom.add(name, max(before+change, 0)-max(before, 0))
	}
}

// wanted returns how much of what is kept free the role's frameworks may take.
func (q *quota) wanted(name int) (sum int64) {
	for ; q != nil; q = q.parent {
		sum += max(-q.excess(name), 0)
	}
	return sum
}

// unmet reports whether a guarantee isn't met that applies to the node or to one below it.
func (q *quotas) unmet(n *node) bool {
	if n.quota == nil {
		return false
	}
	for name, required := range q.required {
		if required > 0 && (n.quota.wanted(name) > 0 || n.client == nil && n.quota.below.get(name) > 0) {
			return true
		}
	}
	return false
}

// surplus returns how much of a resource is free beyond what guarantees need. It can be negative.
func (q *quotas) surplus(name int) int64 {
	if q.required.get(name) == 0 {
		return math.MaxInt64 / 2
	}
	if q.lends {
		return q.pool.surplus(name, q.headroom.get(name)-q.required.get(name))
	}
	return q.headroom.get(name) - q.required.get(name)
}

// room returns how much more of a resource a role can get, and what keeps it from getting more. Both the cluster and
// each limit must have enough left for the guarantees of others.
func (q *quotas) room(one *quota, owner string, name int) (int64, allocator.ReasonCode) {
	return q.roomFor(one, owner, name, false)
}

// roomFor implements room. With borrow, it includes what others lend.
func (q *quotas) roomFor(one *quota, owner string, name int, borrow bool) (int64, allocator.ReasonCode) {
	if q.lends {
		return q.roomWithLending(one, owner, name, borrow)
	}
	room, wanted := int64(math.MaxInt64), int64(0)
	for ; one != nil && len(one.path) > len(owner); one = one.parent {
		for _, l := range one.limits {
			if l.name == name {
				left := l.amount - one.consumed.get(name)
				room = min(room, left, max(left-one.below.get(name), 0)+wanted)
			}
		}
		wanted += max(-one.excess(name), 0)
	}
	if free := max(q.surplus(name), 0) + wanted; owner == "" && free < room {
		return free, allocator.ReasonQuotaHeadroom
	}
	return max(room, 0), allocator.ReasonQuotaLimit
}

// limited reports whether the role or one of its ancestors has a limit.
func (q *quota) limited() bool { return q != nil && (len(q.limits) > 0 || q.parent.limited()) }

// exhausted reports whether the role has reached its limit of cpus or mem.
func (q *quota) exhausted() bool {
	return q != nil && slices.ContainsFunc(q.limits, func(l limit) bool {
		return l.name <= mem && q.consumed.get(l.name) >= l.amount
	})
}

// fit returns the part of the resources that a role can get. It reduces scalars to the room there is, and leaves out
// indivisible resources that don't fit. The reason is that of the first resource that didn't fit, or "".
func (q *quotas) fit(n *names, one *quota, r resource.Resources) (resource.Resources, allocator.ReasonCode, error) {
	return q.reduce(n, one, r, false)
}

// reduce implements fit. With borrow, the role also gets what others lend.
func (q *quotas) reduce(n *names, one *quota, r resource.Resources, borrow bool) (resource.Resources, allocator.ReasonCode, error) {
	if q.isEmpty() {
		return r, "", nil
	}
	var (
		excess = make([]resource.Resource, 0, 4)
		reason allocator.ReasonCode
		last   string // resources are sorted by name
		given  int64  // of that name
	)
	for x := range r.All() {
		if x.Name != last {
			last, given = x.Name, 0
		}
		if room, why := q.roomFor(one, ownerOf(&x), n.of(x.Name), borrow); counted(&x) && room < math.MaxInt64 {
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
	cut := r.Minus(over) // this doesn't read the ports, which can have thousands of ranges
	if lost := func(name string) bool { return cut.Amount(name) == 0 && r.Amount(name) > 0 }; ordinary(cut) && (lost("cpus") || lost("mem")) {
		cut = resource.Resources{} // no task could use the rest, and others would lack it
	}
	return cut, reason, err
}

// ordinary reports whether none of the resources is reserved or revocable.
func ordinary(r resource.Resources) bool { return r.Reserved().IsEmpty() && r.Revocable().IsEmpty() }

// part returns the largest part of a resource that can be offered if there is only so much room.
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

// helps reports whether an agent has something free that would help to meet a guarantee of the role.
func (q *quota) helps(ag *agent) bool {
	for name, amount := range ag.spare {
		if amount > 0 && q.wanted(name) > 0 {
			return true
		}
	}
	return false
}

// figures returns a text for each limit of the role and its ancestors.
func (q *quota) figures(n *names) []string {
	var out []string
	for ; q != nil; q = q.parent {
		for _, l := range q.limits {
			line := fmt.Sprintf("%s has %s of %s %s", q.path, resource.Scalar(q.consumed.get(l.name)), resource.Scalar(l.amount), n.list[l.name])
			if kept := q.below.get(l.name); kept > 0 {
				line += fmt.Sprintf(" and keeps %s for the guarantees of its subroles", resource.Scalar(kept))
			}
			out = append(out, line)
		}
	}
	return out
}
