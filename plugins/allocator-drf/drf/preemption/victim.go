package preemption

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
)

// victimKind ranks victims by how much their loss hurts. The cheapest kinds are tried first.
type victimKind int

const (
	overdueTask victimKind = iota // the host is already ending the task
	borrowedOffers
	ordinaryOffers
	notifiedTask
	runningTask
	otherOwnersTask // already being preempted for another role, which would have to start waiting all over again
	victimKinds
)

// victim is something that preemption could free: a task on borrowed resources, or all of one client's offers on an agent.
type victim struct {
	victimKey
	kind     victimKind
	amounts  vector.Vector
	borrowed vector.Vector // the part of the amounts that is a loan
	size     float64       // the victim's dominant share of the cluster
	since    time.Time

	taken     bool
	candidate *candidate    // the victim's agent; nil if the current owner can't use that agent
	needed    vector.Vector // the part of the amounts that the owner needs
}

type victimKey struct {
	agent           *cluster.Agent
	framework, role string
	task            *cluster.Loan // nil for offers
}

// victimsOn returns an agent's offers and its tasks on borrowed resources. It skips those already chosen for another waiting client.
func (sim *simulation) victimsOn(ag *cluster.Agent, o *Owner) (victims []*victim) {
	sim.work += 1 + len(ag.Loans) + len(ag.Uses)
	add := func(v victim) {
		if sim.victims[v.victimKey] == nil {
			v.size = v.amounts.FractionOf(sim.cluster.Tree.Total)
			sim.victims[v.victimKey] = &v
		}
		if known := sim.victims[v.victimKey]; !known.taken {
			known.kind, known.candidate, victims = v.kind, nil, append(victims, known)
		}
	}
	for _, l := range ag.Loans {
		if l.Task != "" {
			add(victim{
				victimKey: victimKey{ag, l.Framework, l.Role, l}, kind: sim.kindOf(l, o),
				amounts: l.Amounts, borrowed: l.Amounts, since: l.Since,
			})
		}
	}
	for _, u := range ag.Uses {
		offered := sim.cluster.OfferedTo(u.Client, ag)
		if offered.IsZero() {
			continue
		}
		v := victim{victimKey: victimKey{ag, u.Client.Framework.ID, u.Client.Role, nil}, kind: ordinaryOffers}
		v.amounts = offered.AtMost(sim.cluster.Names.Lendable(u.Resources))
		if v.borrowed = ag.BorrowedOffersOf(u.Client).AtMost(v.amounts); !v.borrowed.IsZero() {
			v.kind = borrowedOffers
		}
		add(v)
	}
	return victims
}

func (sim *simulation) kindOf(l *cluster.Loan, o *Owner) victimKind {
	switch {
	case l.Preemption == nil:
		return runningTask
	case l.Preemption.Owner != o.Client.Role && sim.ownersLeft[l.Preemption.Owner] > 0:
		return otherOwnersTask
	case sim.now.Before(l.Preemption.Deadline):
		return notifiedTask
	default:
		return overdueTask
	}
}

// setTaken removes a victim from the simulated cluster, or puts the victim back.
func (sim *simulation) setTaken(v *victim, taken bool) {
	sign := int64(-1)
	if v.taken = taken; taken {
		sign = 1
	}
	sim.count(v.agent, v.role, v.amounts, -sign)
	sim.cluster.Quotas.CountLoan(&v.agent.Agent, v.role, v.borrowed, -sign)
	if v.candidate != nil {
		v.candidate.Room.AddAll(v.amounts, sign)
	}
}

// count adds unreserved resources to a role's simulated use, or subtracts them if sign is -1. The agent is nil if it isn't known.
func (sim *simulation) count(ag *cluster.Agent, role string, amounts vector.Vector, sign int64) {
	one := sim.cluster.Quotas.Of(role)
	for name, amount := range amounts {
		if amount != 0 {
			sim.cluster.Quotas.Consume(one, "", name, sign*amount)
			sim.cluster.Quotas.Headroom.Add(name, -sign*amount)
		}
	}
	if ag != nil {
		change := sim.change[ag]
		change.AddAll(amounts, -sign)
		sim.change[ag] = change
	}
}

// mayTake reports whether a victim may be freed for the waiting client o. A victim in another role qualifies in two cases:
// 1. Its role is over its guarantee for one of the victim's resources. Also, o needs that resource and has a guarantee for it.
// 2. None of its resources are within its role's guarantee. This case lets o get CPUs to go with its GPUs.
func (sim *simulation) mayTake(o *Owner, v *victim) bool {
	if v.role == o.Client.Role { // in the owner's role, take only borrowed offers and the offers of frameworks that have no request
		if v.task != nil || o.request == nil {
			return false
		}
		return v.kind == borrowedOffers || sim.requests.Of(sim.cluster.Frameworks[v.framework].Find(v.role)) == nil
	}
	one, protected := sim.cluster.Quotas.Of(v.role), false
	for name, amount := range v.amounts {
		switch {
		case amount == 0:
		case one.WithinGuarantee(name):
			protected = true
		case o.need.Get(name) > 0 && o.Client.Node.Quota.HasGuarantee(name):
			return true
		}
	}
	return !protected
}

// sortVictims sorts victims by kind. Within a kind, the youngest comes first, because it has the least work to lose.
func sortVictims(victims []*victim) {
	slices.SortStableFunc(victims, func(x, y *victim) int { return cmp.Or(cmp.Compare(x.kind, y.kind), y.since.Compare(x.since)) })
}

// takeUntil takes victims from a sorted list until nothing is lacking or no victim helps. Within each kind, victims
// that would free more than necessary are tried last, from smallest to largest.
func (sim *simulation) takeUntil(o *Owner, victims []*victim, lacking func() vector.Vector) (taken []*victim) {
	lack := lacking()
	try := func(v *victim) {
		if !v.taken && !v.amounts.AtMost(lack).IsZero() && sim.mayTake(o, v) {
			sim.setTaken(v, true)
			taken, lack = append(taken, v), lacking()
		}
	}
	for len(victims) > 0 && !lack.IsZero() {
		var large []*victim
		for kind := victims[0].kind; len(victims) > 0 && victims[0].kind == kind && !lack.IsZero(); victims = victims[1:] {
			if v := victims[0]; v.amounts.FractionOf(lack) > 1 {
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

// fillBack spares the victims that turn out not to be needed, starting with the most costly. It returns the remaining victims.
func (sim *simulation) fillBack(victims []*victim, lacking func(*victim) vector.Vector) []*victim {
	sortVictims(victims)
	for _, v := range slices.Backward(victims) {
		with := lacking(v)
		sim.setTaken(v, false)
		if !lacking(v).Beyond(with).IsZero() {
			sim.setTaken(v, true)
		}
	}
	return slices.DeleteFunc(victims, func(v *victim) bool { return !v.taken })
}
