package preemption

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
)

// candidate is an agent that suits an owner. For an owner without a request, one site stands for all such agents.
type candidate struct {
	request.Candidate
	reserved vector.Vector // the part of the room that is reserved for the owner's role
	victims  []*victim
	cost     *preemptionCost // of one more of the current piece
}

// preemptionCost is what has to be taken back so that more pieces fit on a site.
type preemptionCost struct {
	pieces int // 0 if none would fit
	tasks  int
	sizes  [victimKinds]float64
	oldest time.Time
}

func (s *candidate) lacking() vector.Vector {
	if s == nil {
		return nil
	}
	return s.Need.Beyond(s.Room)
}

// findTargets chooses an owner's victims, and counts its need as met. If it wouldn't be, nothing changes and the result is false.
func (sim *simulation) findTargets(o *Owner) bool {
	if !sim.chooseVictims(o) {
		o.candidates = nil
		o.undo(sim)
		return false
	}
	sim.setNeeded(o)
	if o.request == nil { // it gets as much as there is
		o.need = o.need.Beyond(sim.lackingFor(o, &victim{candidate: o.candidates[0]}))
		o.candidates[0].Need = o.need
	}
	o.candidates = slices.DeleteFunc(o.candidates, func(s *candidate) bool { return s.Need.IsZero() })
	for _, s := range o.candidates {
		sim.count(s.Agent, o.Client.Role, s.Need.Beyond(s.reserved), 1)
	}
	return true
}

// chooseVictims takes what the owner lacks on its sites, and then what the quotas require. It reports whether that's enough.
func (sim *simulation) chooseVictims(o *Owner) bool {
	all := sim.findCandidates(o)
	sortVictims(all)
	overQuota := func() vector.Vector { return sim.overQuota(o) }
	if o.request == nil {
		o.victims = sim.takeUntil(o, o.candidates[0].victims, o.candidates[0].lacking)
	} else if !sim.placeAll(o) {
		return false
	}
	forQuotas := sim.takeUntil(o, all, overQuota)
	if o.request != nil && len(o.victims) > 0 && len(forQuotas) > 0 { // these have to go in any case, and the pieces may fit in their place
		for _, v := range o.victims {
			sim.setTaken(v, false)
		}
		if o.victims = forQuotas; !sim.placeAll(o) {
			return false
		}
		forQuotas = sim.takeUntil(o, all, overQuota)
	}
	o.victims = sim.fillBack(append(o.victims, forQuotas...), func(v *victim) vector.Vector { return sim.lackingFor(o, v) })
	return o.request == nil || overQuota().IsZero() && o.isEntitled()
}

// undo takes all that the draft has counted for an owner out of the quotas.
func (o *Owner) undo(sim *simulation) {
	for _, s := range o.candidates {
		sim.count(s.Agent, o.Client.Role, s.Need.Beyond(s.reserved), -1)
	}
	for _, v := range slices.Concat(o.own, o.victims) {
		sim.setTaken(v, false)
	}
}

// findCandidates finds the owner's sites. It returns the possible victims on all agents: freeing one that doesn't suit the owner lets the owner
// have what has been kept free for others elsewhere.
func (sim *simulation) findCandidates(o *Owner) (all []*victim) {
	c, everywhere := o.Client, &candidate{}
	if o.request == nil {
		o.candidates, everywhere.Need = []*candidate{everywhere}, o.need
	} else {
		o.need = o.request.Sum
	}
	for _, ag := range sim.cluster.AgentList {
		if !ag.Active {
			continue
		}
		victims := slices.DeleteFunc(sim.victimsOn(ag, o), func(v *victim) bool {
			mine := v.task == nil && v.framework == c.Framework.ID && v.role == c.Role
			if mine && o.request != nil && v.kind == borrowedOffers { // its tasks would borrow, so it needs ordinary offers instead
				return false
			}
			if mine && o.request != nil {
				sim.setTaken(v, true)
				o.own = append(o.own, v)
			}
			return mine
		})
		switch suitable, _ := sim.cluster.Suits(sim.now, c, ag); {
		case suitable && o.request != nil:
			o.candidates = append(o.candidates, sim.candidateOn(c, ag, victims))
		case suitable:
			everywhere.include(sim.candidateOn(c, ag, victims))
		}
		all = append(all, victims...)
	}
	sortVictims(everywhere.victims)
	for name := range o.need {
		o.surplus.Add(name, min(max(sim.cluster.Quotas.Surplus(name), 0), vector.Unlimited))
	}
	return slices.DeleteFunc(all, func(v *victim) bool { return o.request == nil && v.kind == ordinaryOffers })
}

func (sim *simulation) candidateOn(c *cluster.Client, ag *cluster.Agent, victims []*victim) *candidate {
	s := &candidate{victims: victims, reserved: sim.cluster.AmountsFor(c, ag.Available().Reserved())}
	s.Agent, s.Room = ag, sim.cluster.AmountsFor(c, ag.Available()).Plus(sim.change[ag])
	if i := ag.UseOf(c); i >= 0 {
		offered := sim.cluster.OfferedTo(c, ag).Beyond(sim.cluster.Names.Lendable(ag.Uses[i].Resources)) // so much of its offers must be reserved
		s.Room, s.reserved = s.Room.Plus(offered), s.reserved.Plus(offered)
	}
	for _, v := range victims {
		v.candidate = s
	}
	sortVictims(victims)
	return s
}

// include adds an agent to the site of an owner without a request. Nothing is kept for that owner, so rescinding an ordinary offer
// wouldn't help it. It's first in line when the offer comes back.
func (s *candidate) include(one *candidate) {
	for _, v := range one.victims {
		if v.kind == ordinaryOffers {
			one.Room.AddAll(v.amounts, 1)
		} else {
			v.candidate, s.victims = s, append(s.victims, v)
		}
	}
	if one.Room.Get(vector.CPUs) > 0 && one.Room.Get(vector.Mem) > 0 { // no task could use the rest without them
		s.Room.AddAll(one.Room.Beyond(one.reserved), 1)
	}
}

// placeAll places all pieces of the owner's request, and reports whether they fit. Its need is then what isn't reserved for it.
func (sim *simulation) placeAll(o *Owner) bool {
	byID := make(map[string][]*candidate, len(o.candidates))
	for i, s := range o.candidates {
		byID[s.Agent.ID], s.Need, s.Ports = o.candidates[i:i+1], nil, 0
	}
	byID[""] = o.candidates
	for _, one := range o.request.Pieces {
		if !sim.place(o, one, byID[one.Agent]) {
			return false
		}
	}
	o.need = nil
	for _, s := range o.candidates {
		o.need.AddAll(s.Need.Beyond(s.reserved), 1)
	}
	return true
}

// place puts pieces where they fit already, and each of the others where it's cheapest to make room.
func (sim *simulation) place(o *Owner, one request.Piece, sites []*candidate) bool {
	left := one.Count
	for _, s := range sites {
		left -= s.Add(one, s.Room, left)
	}
	cheaper := func(x, y *candidate) int { return x.cost.compare(y.cost, left) }
	var open []*candidate // sorted by price
	most := 0             // the most pieces that a price has been for
	reprice := func(s *candidate) bool {
		s.cost = sim.costOf(o, s, one)
		most = max(most, s.cost.pieces)
		return s.cost.pieces > 0
	}
	for _, s := range sites {
		if left > 0 && reprice(s) {
			open = append(open, s)
		}
	}
	for first := true; left > 0 && len(open) > 0; first = false {
		if first || left < most { // room for more pieces than are left is wasted, which changes the order
			sim.work += len(open)
			slices.SortStableFunc(open, cheaper)
		}
		best := open[0]
		o.victims = append(o.victims, sim.takeFor(o, best, one)...) // none, if taking others has made them safe since
		left -= best.Add(one, best.Room, left)
		if open = open[1:]; reprice(best) {
			at, _ := slices.BinarySearchFunc(open, best, cheaper)
			open = slices.Insert(open, at, best)
		}
	}
	return left == 0
}

// takeFor takes the victims that let one more piece fit on a site. It takes none if that isn't possible.
func (sim *simulation) takeFor(o *Owner, s *candidate, one request.Piece) []*victim {
	sim.work += len(s.victims)
	need := s.Need.Plus(one.Amounts)
	lacking := func() vector.Vector { return need.Beyond(s.Room) }
	taken := sim.takeUntil(o, s.victims, lacking)
	if lacking().IsZero() {
		return sim.fillBack(taken, func(*victim) vector.Vector { return lacking() })
	}
	for _, v := range taken {
		sim.setTaken(v, false)
	}
	return nil
}

func (sim *simulation) costOf(o *Owner, s *candidate, one request.Piece) *preemptionCost {
	taken := sim.takeFor(o, s, one)
	p := &preemptionCost{pieces: s.FitCount(one, s.Room), oldest: sim.now}
	for _, v := range taken {
		sim.setTaken(v, false)
		if p.sizes[v.kind] += v.size; v.task != nil {
			p.tasks++
			p.oldest = slices.MinFunc([]time.Time{p.oldest, v.since}, time.Time.Compare)
		}
	}
	return p
}

// compare orders prices by how much is taken for each of the pieces that are left, then by the number of tasks, and then by their age.
func (p *preemptionCost) compare(o *preemptionCost, left int) int {
	const rounding = 1e-9
	mine, theirs := float64(min(p.pieces, left)), float64(min(o.pieces, left))
	for kind := victimKinds - 1; kind >= 0; kind-- {
		if x, y := p.sizes[kind]/mine, o.sizes[kind]/theirs; max(x-y, y-x) > rounding*x {
			return cmp.Compare(x, y)
		}
	}
	return cmp.Or(cmp.Compare(float64(p.tasks)/mine, float64(o.tasks)/theirs), o.oldest.Compare(p.oldest))
}

// overQuota returns the part of an owner's need that the quotas don't allow yet. An owner never takes back more than its
// guarantee.
func (sim *simulation) overQuota(o *Owner) vector.Vector {
	one, allowed := o.Client.Node.Quota, make(vector.Vector, len(o.need))
	for name := range allowed {
		if allowed[name], _ = sim.cluster.Quotas.Room(one, "", name); one.HasGuarantee(name) {
			allowed[name] = min(allowed[name], one.Unmet(name)+o.surplus.Get(name))
		}
	}
	return o.need.Beyond(allowed)
}

// isEntitled reports whether some of the owner's need lies within its guarantee.
func (o *Owner) isEntitled() bool {
	for name, amount := range o.need {
		if amount > 0 && o.Client.Node.Quota.Unmet(name) > 0 {
			return true
		}
	}
	return false
}

// lackingFor returns what the owner lacks on a victim's site or because of the quotas, whichever is more.
func (sim *simulation) lackingFor(o *Owner, v *victim) vector.Vector {
	over := sim.overQuota(o)
	return over.Plus(v.candidate.lacking().Beyond(over))
}

// setNeeded works out how much of each victim the owner needs.
func (sim *simulation) setNeeded(o *Owner) {
	for _, v := range o.victims {
		sim.setTaken(v, false)
	}
	for _, v := range o.victims {
		v.needed = v.amounts.AtMost(sim.lackingFor(o, v))
		sim.setTaken(v, true)
	}
}

// assignments returns the owner's plan.
func (o *Owner) assignments() []*request.Assignment {
	claims := make([]*request.Assignment, len(o.candidates))
	for i, s := range o.candidates {
		claims[i] = &request.Assignment{Agent: s.Agent, Need: s.Need, Ports: s.Ports}
	}
	return claims
}
