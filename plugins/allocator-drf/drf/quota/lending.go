package quota

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/lending"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Lending maintains two rules, both in the whole cluster and within each role that has a limit:
//
//   - Free resources plus resources that can be taken back must cover all unmet guarantees.
//   - Free resources alone must cover the part of those guarantees that may not be lent.
//
// A role lends only the part of its guarantee that isn't guaranteed to its subroles. Each subrole follows its own terms.

// balance holds the lending totals for a group of roles: either one role's descendants, or all roles. Several methods take a slack
// argument. Slack is the group's free resources minus its unmet guarantees, so it's negative while guaranteed resources are on loan.
type balance struct {
	Lendable    vector.Vector // the part of the unmet guarantees that may be lent
	Awaited     vector.Vector // the part of Lendable that owners are waiting for, so nobody else may get it
	Reclaimable vector.Vector // what the roles have borrowed on active agents, beyond their own guarantees
}

// Covered returns how much can go into ordinary offers without breaking the rules at the top of this file. It's negative if one is broken.
func (b *balance) Covered(name int, slack int64) int64 {
	return slack + min(b.Lendable.Get(name), b.Reclaimable.Get(name))
}

// surplus is like Covered, but leaves out what owners are waiting for.
func (b *balance) surplus(name int, slack int64) int64 {
	return slack + min(b.Lendable.Get(name)-b.Awaited.Get(name), b.Reclaimable.Get(name))
}

// unused returns the unmet part of the role's guarantee, not counting what is guaranteed to its subroles.
func (q *Role) unused(name int) int64 { return max(-q.Excess(name), 0) }

// lendable returns how much of its unused guarantee the role lends, and how much of that amount the role needs back.
func (q *Role) lendable(name int) (lendable, awaited int64) {
	lendable = min(q.unused(name), q.LendingLimit.Get(name))
	return lendable, max(lendable-(q.LendingLimit.Get(name)-q.awaited.Get(name)), 0)
}

func (q *Set) poolOf(one *Role) *balance {
	if one == nil {
		return &q.Pool
	}
	return &one.pool
}

// rebalance updates the lending totals of a role's ancestors and of the whole cluster. Call it after the role's amounts have changed.
func (q *Set) rebalance(one *Role, name int) {
	pass := func(to, passed *vector.Vector, amount int64) {
		if change := amount - passed.Get(name); change != 0 {
			to.Add(name, change)
			passed.Add(name, change)
		}
	}
	for ; one != nil; one = one.Parent {
		above := q.poolOf(one.Parent)
		lendable, awaited := one.lendable(name)
		pass(&above.Lendable, &one.contribution.Lendable, one.pool.Lendable.Get(name)+lendable)
		pass(&above.Awaited, &one.contribution.Awaited, one.pool.Awaited.Get(name)+awaited)
		pass(&above.Reclaimable, &one.contribution.Reclaimable, min(one.pool.Reclaimable.Get(name), max(one.Excess(name), 0)))
	}
}

// CountLoan adds a loan to the reclaimable amounts, or subtracts it if sign is -1. It ignores inactive agents, which no owner can use.
func (q *Set) CountLoan(ag *allocator.Agent, role string, amounts vector.Vector, sign int64) {
	if !ag.Active || q.IsEmpty() {
		return
	}
	q.Lends = true
	one := q.Of(role)
	for name, amount := range amounts {
		if amount != 0 {
			q.poolOf(one).Reclaimable.Add(name, sign*amount)
			q.rebalance(one, name)
		}
	}
}

// roomWithLending implements RoomFor in a cluster with lending.
func (q *Set) roomWithLending(one *Role, owner string, name int, borrow bool) (int64, allocator.ReasonCode) {
	room := int64(math.MaxInt64)
	for top := one; top != nil && len(top.Path) > len(owner); top = top.Parent {
		for _, l := range top.Limits {
			if l.Name == name {
				left := l.Amount - top.consumed.Get(name)
				room = min(room, left, q.roomBelow(top, one, name, left-top.Below.Get(name), borrow))
			}
		}
	}
	if required := q.Required.Get(name); owner == "" && required > 0 {
		if free := q.roomBelow(nil, one, name, q.Headroom.Get(name)-required, borrow); free < room {
			return free, allocator.ReasonQuotaHeadroom
		}
	}
	return max(room, 0), allocator.ReasonQuotaLimit
}

// roomBelow returns how much a role can get within top's limit. top is the role itself, an ancestor, or nil for the whole cluster.
//
// A role uses its own guarantee first, and then those of its ancestors. It can always have the part of a guarantee that isn't lent.
// It gets the lent part only once borrowers have returned it, because the remaining free resources must stay free for other roles.
func (q *Set) roomBelow(top, one *Role, name int, slack int64, borrow bool) (room int64) {
	pool := q.poolOf(top)
	back := max(slack+pool.Lendable.Get(name), 0)
	forOthers := pool.Awaited.Get(name)
	for ; one != top; one = one.Parent {
		lendable, awaited := one.lendable(name)
		forOthers -= awaited
		got := min(lendable, max(min(awaited, back), back-forOthers))
		room, back = room+one.unused(name)-lendable+got, back-got
		if got < lendable {
			return room
		}
	}
	more := back - forOthers
	if !borrow {
		more = min(more, slack+pool.Reclaimable.Get(name))
	}
	return room + max(more, 0)
}

// Terms holds the valid entries of the operator's lending.Terms, keyed by role.
type Terms map[string]lending.RoleTerms

// MayBorrow reports whether the operator lets all frameworks in the role borrow.
func (t Terms) MayBorrow(role string) bool {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if t[role].Borrow {
			return true
		}
	}
	return false
}

// Notice returns how much time borrowers get before the role takes its guarantee back. Subroles inherit this setting.
func (t Terms) Notice(role string) time.Duration {
	for ok := true; ok; role, ok = resource.ParentRole(role) {
		if one := t[role]; one.NoticeSeconds != nil {
			return one.Notice()
		}
	}
	return lending.DefaultNotice
}

// ApplyTerms sets the lending limits of a new Set from the operator's terms.
func (q *Set) ApplyTerms(n *vector.Names, t Terms) {
	for _, role := range slices.Sorted(maps.Keys(t)) {
		one, lend := q.Roles[role], t[role].Lend
		if one == nil {
			continue
		}
		for _, text := range slices.Sorted(maps.Keys(lend)) {
			amount, _ := resource.ParseScalar(lend[text]) // can't fail, because SetTerms has validated the amount
			if name := n.Of(text); amount > 0 && one.Guarantee.Get(name) > 0 {
				q.Lends = true
				one.LendingLimit.Add(name, min(int64(amount), one.Guarantee.Get(name)))
				q.rebalance(one, name)
			}
		}
	}
}

// AwaitedAmount is how much of one resource a role needs back.
type AwaitedAmount struct {
	quota  *Role
	name   int
	amount int64
}

// Shrank reports whether the amount that the role is waiting for has dropped since it was recorded.
func (n AwaitedAmount) Shrank() bool { return n.quota.awaited.Get(n.name) < n.amount }

// NoteAwaited is called when a role needs the given amounts from its guarantee. It records how much the role and its ancestors must stop
// lending, so that the amounts fit into their guarantees. The amounts must already be counted as consumed.
func (q *Set) NoteAwaited(one *Role, amounts vector.Vector) {
	for ; one != nil; one = one.Parent {
		for name, lend := range one.LendingLimit {
			if amount := lend - one.unused(name); amount > 0 && amounts.Get(name) > 0 {
				q.awaited = append(q.awaited, AwaitedAmount{one, name, amount})
			}
		}
	}
}

// ApplyAwaited keeps borrowers from getting the amounts that NoteAwaited has recorded.
func (q *Set) ApplyAwaited() {
	for _, n := range q.awaited {
		n.quota.awaited.Add(n.name, n.amount-n.quota.awaited.Get(n.name))
		q.rebalance(n.quota, n.name)
	}
}

// ClearAwaited lets all roles lend up to their lending limits again. It returns what they were waiting for.
func (q *Set) ClearAwaited() []AwaitedAmount {
	before := q.awaited
	for _, n := range before {
		n.quota.awaited = nil
		q.rebalance(n.quota, n.name)
	}
	q.awaited = nil
	return before
}

// HeldBack returns how much must stay free for other roles' guarantees, and how much of those guarantees the given role could borrow.
func (q *Set) HeldBack(one *Role) (held, borrowable vector.Vector) {
	for name, required := range q.Required {
		lendable := q.Pool.Lendable.Get(name)
		for own := one; own != nil; own = own.Parent {
			amount, _ := own.lendable(name)
			lendable -= amount
		}
		held.Add(name, max(required-one.Unmet(name)-lendable, 0))
		borrowable.Add(name, max(lendable-q.Pool.Reclaimable.Get(name), 0))
	}
	return held, borrowable
}

// Lent returns how much of a role's guarantee other roles are using. Loans aren't tied to a lender, so Lent assumes
// that every lender has lent the same fraction of its lendable amount.
func (q *Set) Lent(one *Role) (lent vector.Vector) {
	for name := range one.LendingLimit {
		fraction := q.Pool.lentFraction(name, q.Headroom.Get(name)-q.Required.Get(name))
		for top := one.Parent; top != nil; top = top.Parent {
			for _, l := range top.Limits {
				if l.Name == name {
					fraction = max(fraction, top.pool.lentFraction(name, l.Amount-top.consumed.Get(name)-top.Below.Get(name)))
				}
			}
		}
		lendable, _ := one.lendable(name)
		lent.Add(name, int64(fraction*float64(lendable)+0.5))
	}
	return lent
}

func (b *balance) lentFraction(name int, slack int64) float64 {
	lent := min(-slack, b.Lendable.Get(name), b.Reclaimable.Get(name))
	if lent <= 0 {
		return 0
	}
	return float64(lent) / float64(b.Lendable.Get(name))
}

// HasLent reports whether other roles are using part of this role's guarantee, or part of an ancestor's.
func (q *Set) HasLent(one *Role) bool {
	return one != nil && (!q.Lent(one).IsZero() || q.HasLent(one.Parent))
}
