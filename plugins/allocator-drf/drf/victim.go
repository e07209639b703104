package drf

import (
	"cmp"
	"slices"
	"time"
)

// victimKind says how much it hurts to take something back. The kinds are tried in this order.
type victimKind int

const (
	overdueTask victimKind = iota // the host is already ending it
	borrowedOffers
	ordinaryOffers
	namedTask
	runningTask
	promisedTask // named for another owner, whose wait would start over
	victimKinds
)

// victim is something that could be freed for an owner: a borrowing task, or all offers of a client on an agent.
type victim struct {
	victimKey
	kind     victimKind
	amounts  vector
	borrowed vector  // the part of the amounts that is a loan
	size     float64 // its dominant share of the cluster
	since    time.Time

	taken   bool
	site    *site  // where the current owner can use what it frees; nil if it helps only with the quotas
	lacking vector // the part of the amounts that the owner needs
}

type victimKey struct {
	agent           *agent
	framework, role string
	task            *loan // nil for offers
}

// victimsOn returns the offers and the borrowing tasks on an agent that haven't been taken for another owner.
func (d *draft) victimsOn(ag *agent, o *owner) (victims []*victim) {
	d.work += 1 + len(ag.loans) + len(ag.uses)
	add := func(v victim) {
		if d.victims[v.victimKey] == nil {
			v.size = v.amounts.fractionOf(d.tree.total)
			d.victims[v.victimKey] = &v
		}
		if known := d.victims[v.victimKey]; !known.taken {
			known.kind, known.site, victims = v.kind, nil, append(victims, known)
		}
	}
	for _, l := range ag.loans {
		if l.task != "" {
			add(victim{
				victimKey: victimKey{ag, l.framework, l.role, l}, kind: d.kindOf(l, o),
				amounts: l.amounts, borrowed: l.amounts, since: l.since,
			})
		}
	}
	for _, u := range ag.uses {
		offered := d.offeredTo(u.client, ag)
		if offered.isZero() {
			continue
		}
		v := victim{victimKey: victimKey{ag, u.client.framework.ID, u.client.role, nil}, kind: ordinaryOffers}
		v.amounts = offered.atMost(d.lendableAmounts(u.resources))
		if v.borrowed = ag.borrowedOffersOf(u.client).atMost(v.amounts); !v.borrowed.isZero() {
			v.kind = borrowedOffers
		}
		add(v)
	}
	return victims
}

func (d *draft) kindOf(l *loan, o *owner) victimKind {
	switch {
	case l.recall == nil:
		return runningTask
	case l.recall.owner != o.client.role && d.later[l.recall.owner] > 0:
		return promisedTask
	case d.now.Before(l.recall.deadline):
		return namedTask
	default:
		return overdueTask
	}
}

// setTaken frees a victim on paper, or undoes that.
func (d *draft) setTaken(v *victim, taken bool) {
	sign := int64(-1)
	if v.taken = taken; taken {
		sign = 1
	}
	d.count(v.agent, v.role, v.amounts, -sign)
	d.quotas.countLoan(v.agent, &loan{loanKey: loanKey{role: v.role}, amounts: v.borrowed}, -sign)
	if v.site != nil {
		v.site.room.addAll(v.amounts, sign)
	}
}

// count counts unreserved resources of an agent as used by a role on paper, or as free if sign is -1. The agent is nil if it isn't known.
func (d *draft) count(ag *agent, role string, amounts vector, sign int64) {
	one := d.quotas.of(role)
	for name, amount := range amounts {
		if amount != 0 {
			d.quotas.consume(one, "", name, sign*amount)
			d.quotas.headroom.add(name, -sign*amount)
		}
	}
	if ag != nil {
		change := d.change[ag]
		change.addAll(amounts, -sign)
		d.change[ag] = change
	}
}

// mayTake reports whether a victim may be freed for the owner. It must have something that is guaranteed to the owner and not to its own
// role, or else nothing that is guaranteed to its own role. The latter frees the CPUs that the owner needs beside its GPUs.
func (d *draft) mayTake(o *owner, v *victim) bool {
	if v.role == o.client.role { // borrowed offers, and those of frameworks that have asked for nothing, would keep it from its guarantee
		return v.task == nil && o.request != nil && (v.kind == borrowedOffers || d.frameworks[v.framework].find(v.role).request == nil)
	}
	one, protected := d.quotas.of(v.role), false
	for name, amount := range v.amounts {
		switch {
		case amount == 0:
		case one.covers(name):
			protected = true
		case o.need.get(name) > 0 && o.client.node.quota.guarantees(name):
			return true
		}
	}
	return !protected
}

// covers reports whether all that the role has of a resource lies within its guarantee, or within that of an ancestor.
func (q *quota) covers(name int) bool {
	return q != nil && (q.excess(name) <= 0 || q.parent.covers(name))
}

// sortVictims puts the youngest of each kind first, because it has the least work to lose.
func sortVictims(victims []*victim) {
	slices.SortStableFunc(victims, func(x, y *victim) int { return cmp.Or(cmp.Compare(x.kind, y.kind), y.since.Compare(x.since)) })
}

// takeUntil takes sorted victims until nothing is lacking, or until none of them helps. Of each kind, it first takes those that free
// no more than is lacking, and then the smallest.
func (d *draft) takeUntil(o *owner, victims []*victim, lacking func() vector) (taken []*victim) {
	lack := lacking()
	try := func(v *victim) {
		if !v.taken && !v.amounts.atMost(lack).isZero() && d.mayTake(o, v) {
			d.setTaken(v, true)
			taken, lack = append(taken, v), lacking()
		}
	}
	for len(victims) > 0 && !lack.isZero() {
		var large []*victim
		for kind := victims[0].kind; len(victims) > 0 && victims[0].kind == kind && !lack.isZero(); victims = victims[1:] {
			if v := victims[0]; v.amounts.fractionOf(lack) > 1 {
				large = append(large, v)
			} else {
				try(v)
			}
		}
		slices.SortStableFunc(large, func(x, y *victim) int { return cmp.Compare(x.size, y.size) })
		for _, v := range large {
			try(v)
		}
	}
	return taken
}

// spare gives up the victims that make no difference to what is lacking, the most valuable first. It returns the others.
func (d *draft) spare(victims []*victim, lacking func(*victim) vector) []*victim {
	sortVictims(victims)
	for _, v := range slices.Backward(victims) {
		with := lacking(v)
		d.setTaken(v, false)
		if !lacking(v).beyond(with).isZero() {
			d.setTaken(v, true)
		}
	}
	return slices.DeleteFunc(victims, func(v *victim) bool { return !v.taken })
}
