package drf

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// reasonTakingBack means that borrowers have been asked to give back what a request needs.
const reasonTakingBack allocator.ReasonCode = "taking_back"

// describeLending adds to the shares what their roles lend and borrow.
func (a *Allocator) describeLending(shares []allocator.Share) {
	borrowed := map[string]vector{}
	for _, ag := range a.list {
		for _, l := range ag.loans {
			if l.task != "" {
				borrowed[l.role] = borrowed[l.role].plus(l.amounts)
			}
		}
	}
	for i := range shares {
		s := &shares[i]
		s.Borrow, s.Borrowed = a.terms.roles[s.Role].Borrow, borrowed[s.Role].byName(a.names)
		held, borrowable := a.quotas.heldBack(a.quotas.of(s.Role))
		s.HeldBack, s.Borrowable = held.byName(a.names), borrowable.byName(a.names)
		if one := a.quotas.roles[s.Role]; one != nil {
			s.Lendable, s.Lent = one.lend.byName(a.names), a.quotas.lent(one).byName(a.names)
		}
	}
}

// heldBack returns how much has to stay free for the guarantees of other roles, and how much more of those the role can only borrow.
func (q *quotas) heldBack(one *quota) (held, borrowable vector) {
	for name, required := range q.required {
		lendable := q.pool.lendable.get(name)
		for own := one; own != nil; own = own.parent {
			amount, _ := own.lendable(name)
			lendable -= amount
		}
		held.add(name, max(required-one.wanted(name)-lendable, 0))
		borrowable.add(name, max(lendable-q.pool.reclaimable.get(name), 0))
	}
	return held, borrowable
}

// lent returns how much of a role's guarantee others use. A loan has no certain lender, so all lenders have lent the same fraction.
func (q *quotas) lent(one *quota) (lent vector) {
	for name := range one.lend {
		fraction := q.pool.lentFraction(name, q.headroom.get(name)-q.required.get(name))
		for top := one.parent; top != nil; top = top.parent {
			for _, l := range top.limits {
				if l.name == name {
					fraction = max(fraction, top.pool.lentFraction(name, l.amount-top.consumed.get(name)-top.below.get(name)))
				}
			}
		}
		lendable, _ := one.lendable(name)
		lent.add(name, int64(fraction*float64(lendable)+0.5))
	}
	return lent
}

// lentFraction returns how much of what is lendable is in use. beyond is what is free minus the unmet guarantees.
func (b *balance) lentFraction(name int, beyond int64) float64 {
	lent := min(-beyond, b.lendable.get(name), b.reclaimable.get(name))
	if lent <= 0 {
		return 0
	}
	return float64(lent) / float64(b.lendable.get(name))
}

// describeRecall says what is being taken back for a request, or why nothing is.
func (a *Allocator) describeRecall(now time.Time, r *request, w *allocator.Waiter) {
	i := slices.IndexFunc(a.lending.owners, func(o *owner) bool { return o.request == r })
	if i >= 0 && !a.lending.owners[i].until.IsZero() {
		w.Code, w.Until = reasonTakingBack, a.lending.owners[i].until
		w.Text = "Borrowed resources are being taken back for the request."
	} else if left := a.lending.pauses[r.client.tenant()].until.Sub(now); left > 0 {
		w.Text += fmt.Sprintf(" An earlier request didn't use its resources, so nothing is taken back for another %s.", left.Round(time.Second))
	} else if i < 0 && a.mayRecall(now, r) && a.quotas.hasLent(r.client.node.quota) {
		const inVain = "Nothing is taken back, because the guarantee wouldn't have room for the request even then. Try fewer or smaller tasks."
		if r.state == requestUnopposed {
			w.Text = inVain
		} else {
			w.Text += " " + inVain
		}
	}
}

// hasLent reports whether others use a part of the guarantee of the role or one of its ancestors.
func (q *quotas) hasLent(one *quota) bool {
	return one != nil && (!q.lent(one).isZero() || q.hasLent(one.parent))
}
