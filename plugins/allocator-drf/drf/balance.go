package drf

import (
	"math"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Lending keeps two rules, both in the whole cluster and under each limit:
//
//   - What is free and what can be taken back together cover all unmet guarantees.
//   - What is free alone covers the part of these guarantees that isn't lent.
//
// A role lends only of its own part of a guarantee. The parts of its subroles follow their own terms.

// balance sums up the lending among some roles.
type balance struct {
	lendable    vector // the part of their unmet guarantees that needn't stay free
	recalled    vector // the part of lendable that its owners are waiting for, so nobody else gets it
	reclaimable vector // what they have borrowed on active agents, beyond their own guarantees
}

// covered returns how much may be given away for good under both rules. beyond is what is free minus the unmet guarantees.
func (b *balance) covered(name int, beyond int64) int64 {
	return beyond + min(b.lendable.get(name), b.reclaimable.get(name))
}

// surplus is like covered, but leaves out what owners are waiting for.
func (b *balance) surplus(name int, beyond int64) int64 {
	return beyond + min(b.lendable.get(name)-b.recalled.get(name), b.reclaimable.get(name))
}

// unused returns the unmet part of the role's guarantee, without that of its subroles.
func (q *quota) unused(name int) int64 { return max(-q.excess(name), 0) }

// lendable returns how much of its unused guarantee the role lends, and how much of that it's waiting for.
func (q *quota) lendable(name int) (lendable, recalled int64) {
	lendable = min(q.unused(name), q.lend.get(name))
	return lendable, max(lendable-(q.lend.get(name)-q.needed.get(name)), 0)
}

// poolOf returns the balance of a role, or that of the cluster for nil.
func (q *quotas) poolOf(one *quota) *balance {
	if one == nil {
		return &q.pool
	}
	return &one.pool
}

// rebalance updates the balances above a role after its amounts have changed.
func (q *quotas) rebalance(one *quota, name int) {
	pass := func(to, passed *vector, amount int64) {
		if change := amount - passed.get(name); change != 0 {
			to.add(name, change)
			passed.add(name, change)
		}
	}
	for ; one != nil; one = one.parent {
		above := q.poolOf(one.parent)
		lendable, recalled := one.lendable(name)
		pass(&above.lendable, &one.passed.lendable, one.pool.lendable.get(name)+lendable)
		pass(&above.recalled, &one.passed.recalled, one.pool.recalled.get(name)+recalled)
		pass(&above.reclaimable, &one.passed.reclaimable, min(one.pool.reclaimable.get(name), max(one.excess(name), 0)))
	}
}

// countLoan counts a loan as reclaimable, or no longer if sign is -1. What is on an inactive agent would be of no use to its owner.
func (q *quotas) countLoan(ag *agent, l *loan, sign int64) {
	if !ag.Active || q.isEmpty() {
		return
	}
	q.lends = true
	one := q.of(l.role)
	for name, amount := range l.amounts {
		if amount != 0 {
			q.poolOf(one).reclaimable.add(name, sign*amount)
			q.rebalance(one, name)
		}
	}
}

// roomWithLending is room for a cluster with lending. With borrow, it includes what others lend.
func (q *quotas) roomWithLending(one *quota, owner string, name int, borrow bool) (int64, allocator.ReasonCode) {
	room := int64(math.MaxInt64)
	for top := one; top != nil && len(top.path) > len(owner); top = top.parent {
		for _, l := range top.limits {
			if l.name == name {
				left := l.amount - top.consumed.get(name)
				room = min(room, left, q.roomBelow(top, one, name, left-top.below.get(name), borrow))
			}
		}
	}
	if required := q.required.get(name); owner == "" && required > 0 {
		if free := q.roomBelow(nil, one, name, q.headroom.get(name)-required, borrow); free < room {
			return free, allocator.ReasonQuotaHeadroom
		}
	}
	return max(room, 0), allocator.ReasonQuotaLimit
}

// roomBelow returns how much a role can get of what is left under the limit of top, or in the cluster if top is nil. beyond is what
// is left minus the unmet guarantees there.
//
// A role uses up its own guarantee first and then those of its ancestors, and of each the part that isn't lent first. It gets
// the lent part only as far as that is back: otherwise, it would get what has to stay free for others.
func (q *quotas) roomBelow(top, one *quota, name int, beyond int64, borrow bool) (room int64) {
	pool := q.poolOf(top)
	back := max(beyond+pool.lendable.get(name), 0)
	forOthers := pool.recalled.get(name)
	for ; one != top; one = one.parent {
		lendable, recalled := one.lendable(name)
		forOthers -= recalled
		got := min(lendable, max(min(recalled, back), back-forOthers))
		room, back = room+one.unused(name)-lendable+got, back-got
		if got < lendable {
			return room
		}
	}
	more := back - forOthers
	if !borrow {
		more = min(more, beyond+pool.reclaimable.get(name))
	}
	return room + max(more, 0)
}
