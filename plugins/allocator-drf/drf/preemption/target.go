package preemption

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
)

// candidate is an agent that an Owner (a client waiting for its guaranteed resources) can use. If the owner has no
// request, a single candidate stands for all the agents that the owner can use.
type candidate struct {
	request.Candidate
	reserved vector.Vector // the part of the room that is reserved for the owner's role
	victims  []*victim
	gpuUse   cluster.GPUUse  // zero unless the owner needs GPUs
	cost     *preemptionCost // the cost of fitting one more copy of the piece that is being placed
}

// preemptionCost describes the victims that must be taken to fit more pieces of a request on a candidate.
type preemptionCost struct {
	pieces       int // how many pieces would fit; 0 if none
	tasks        int
	sizes        [victimKinds]float64
	oldest       time.Time
	ordinaryGPUs int64 // the GPUs that ordinary tasks use on the candidate; see cluster.GPUUse
}

func (cand *candidate) lacking() vector.Vector {
	if cand == nil {
		return nil
	}
	return cand.Need.Beyond(cand.Room)
}

// findTargets chooses o's victims: the tasks and offers to preempt to make room for o. It then updates the simulation as if o had
// received the resources it needs. If it can't free enough resources, it leaves the simulation unchanged and returns false.
func (sim *simulation) findTargets(o *Owner) bool {
	if !sim.chooseVictims(o) {
		o.candidates = nil
		o.undo(sim)
		return false
	}
	sim.setNeeded(o)
	if o.request == nil { // without a request, getting only some of the resources is fine, so reduce the need to what o can get
		o.need = o.need.Beyond(sim.lackingFor(o, &victim{candidate: o.candidates[0]}))
		o.candidates[0].Need = o.need
	}
	o.candidates = slices.DeleteFunc(o.candidates, func(cand *candidate) bool { return cand.Need.IsZero() })
	for _, cand := range o.candidates {
		sim.count(cand.Agent, o.Client.Role, cand.Need.Beyond(cand.reserved), 1)
	}
	return true
}

// chooseVictims reports whether taking victims can make room for the owner. It first takes victims on the owner's
// candidate agents. Then it takes more on any agent, until the quotas allow what the owner needs.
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
	if o.request != nil && len(o.victims) > 0 && len(forQuotas) > 0 {
		// The victims in forQuotas have to go anyway, and the request may fit in the resources that they free. So place it again.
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

// undo removes the owner's need from the simulation, and puts the owner's victims back.
func (o *Owner) undo(sim *simulation) {
	for _, cand := range o.candidates {
		sim.count(cand.Agent, o.Client.Role, cand.Need.Beyond(cand.reserved), -1)
	}
	for _, v := range slices.Concat(o.own, o.victims) {
		sim.setTaken(v, false)
	}
}

// findCandidates stores the agents that o can use in o.candidates, and returns the possible victims on all agents. Even a victim on an
// agent that o can't use helps: its resources can cover other roles' guarantees, so o's agents need to keep less free for those roles.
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
			if mine && o.request != nil && v.kind == borrowedOffers { // keep as victims: tasks on these offers would use borrowed resources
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
	sim.packGPUs(o)
	sortVictims(everywhere.victims)
	for name := range o.need {
		o.surplus.Add(name, min(max(sim.cluster.Quotas.Surplus(name), 0), vector.Unlimited))
	}
	return slices.DeleteFunc(all, func(v *victim) bool { return o.request == nil && v.kind == ordinaryOffers })
}

// packGPUs sorts the candidates if o requests GPUs, so that o's tasks are placed next to other GPU tasks that aren't borrowing.
func (sim *simulation) packGPUs(o *Owner) {
	gpus, known := sim.cluster.Names.Index["gpus"]
	if !known || o.request == nil || o.need.Get(gpus) == 0 {
		return
	}
	for _, cand := range o.candidates {
		cand.gpuUse = cand.Agent.GPUUse(gpus)
	}
	slices.SortStableFunc(o.candidates, func(x, y *candidate) int { return x.gpuUse.Compare(y.gpuUse) })
}

func (sim *simulation) candidateOn(c *cluster.Client, ag *cluster.Agent, victims []*victim) *candidate {
	cand := &candidate{victims: victims, reserved: sim.cluster.AmountsFor(c, ag.Available().Reserved())}
	cand.Agent, cand.Room = ag, sim.cluster.AmountsFor(c, ag.Available()).Plus(sim.change[ag])
	if i := ag.UseOf(c); i >= 0 {
		unreserved := sim.cluster.Names.Lendable(ag.Uses[i].Resources)
		offered := sim.cluster.OfferedTo(c, ag).Beyond(unreserved) // a lower bound on the reserved resources in the client's offers
		cand.Room, cand.reserved = cand.Room.Plus(offered), cand.reserved.Plus(offered)
	}
	for _, v := range victims {
		v.candidate = cand
	}
	sortVictims(victims)
	return cand
}

// include merges another agent into the single candidate of an owner that has no request. Nothing is set aside for such an owner, so
// rescinding ordinary (unborrowed) offers wouldn't help. They count as free instead, because the owner is first in line once they return.
func (cand *candidate) include(one *candidate) {
	for _, v := range one.victims {
		if v.kind == ordinaryOffers {
			one.Room.AddAll(v.amounts, 1)
		} else {
			v.candidate, cand.victims = cand, append(cand.victims, v)
		}
	}
	if one.Room.Get(vector.CPUs) > 0 && one.Room.Get(vector.Mem) > 0 { // without cpus and mem, no task could use the agent's other resources
		cand.Room.AddAll(one.Room.Beyond(one.reserved), 1)
	}
}

// placeAll places all pieces of the owner's request, and reports whether they fit. It sets o.need to the unreserved resources needed.
func (sim *simulation) placeAll(o *Owner) bool {
	byID := make(map[string][]*candidate, len(o.candidates))
	for i, cand := range o.candidates {
		byID[cand.Agent.ID], cand.Need, cand.Ports = o.candidates[i:i+1], nil, 0
	}
	byID[""] = o.candidates
	for _, piece := range o.request.Pieces {
		if !sim.place(o, piece, byID[piece.Agent]) {
			return false
		}
	}
	o.need = nil
	for _, cand := range o.candidates {
		o.need.AddAll(cand.Need.Beyond(cand.reserved), 1)
	}
	return true
}

// place first puts copies of a piece where they already fit. It puts each remaining copy where making room is cheapest.
func (sim *simulation) place(o *Owner, piece request.Piece, candidates []*candidate) bool {
	left := piece.Count
	for _, cand := range candidates {
		left -= cand.Add(piece, cand.Room, left)
	}
	cheaper := func(x, y *candidate) int { return x.cost.compare(y.cost, left) }
	var open []*candidate // sorted by cost
	most := 0             // the most pieces that any candidate's victims would make room for
	updateCost := func(cand *candidate) bool {
		cand.cost = sim.costOf(o, cand, piece)
		most = max(most, cand.cost.pieces)
		return cand.cost.pieces > 0
	}
	for _, cand := range candidates {
		if left > 0 && updateCost(cand) {
			open = append(open, cand)
		}
	}
	for first := true; left > 0 && len(open) > 0; first = false {
		// Costs count only the pieces that are left to place. So sort again once a candidate could fit more pieces than are left.
		if first || left < most {
			sim.work += len(open)
			slices.SortStableFunc(open, cheaper)
		}
		best := open[0]
		o.victims = append(o.victims, sim.takeFor(o, best, piece)...) // takes none if the victims' role has dropped to its guarantee
		left -= best.Add(piece, best.Room, left)
		if open = open[1:]; updateCost(best) {
			at, _ := slices.BinarySearchFunc(open, best, cheaper)
			open = slices.Insert(open, at, best)
		}
	}
	return left == 0
}

// takeFor takes the victims that let one more piece fit on a candidate. It takes none if the piece can't fit.
func (sim *simulation) takeFor(o *Owner, cand *candidate, piece request.Piece) []*victim {
	sim.work += len(cand.victims)
	need := cand.Need.Plus(piece.Amounts)
	lacking := func() vector.Vector { return need.Beyond(cand.Room) }
	taken := sim.takeUntil(o, cand.victims, lacking)
	if lacking().IsZero() {
		return sim.fillBack(taken, func(*victim) vector.Vector { return lacking() })
	}
	for _, v := range taken {
		sim.setTaken(v, false)
	}
	return nil
}

func (sim *simulation) costOf(o *Owner, cand *candidate, piece request.Piece) *preemptionCost {
	taken := sim.takeFor(o, cand, piece)
	p := &preemptionCost{pieces: cand.FitCount(piece, cand.Room), oldest: sim.now, ordinaryGPUs: cand.gpuUse.Ordinary}
	for _, v := range taken {
		sim.setTaken(v, false)
		if p.sizes[v.kind] += v.size; v.task != nil {
			p.tasks++
			p.oldest = slices.MinFunc([]time.Time{p.oldest, v.since}, time.Time.Compare)
		}
	}
	return p
}

// compare orders costs by the resources taken per piece, then by GPU packing, and then by the tasks ended per piece. In a tie, it
// prefers younger victims. The argument left is the number of pieces still to be placed. Fitting more than that earns no credit.
func (p *preemptionCost) compare(o *preemptionCost, left int) int {
	const rounding = 1e-9
	mine, theirs := float64(min(p.pieces, left)), float64(min(o.pieces, left))
	for kind := victimKinds - 1; kind >= 0; kind-- {
		if x, y := p.sizes[kind]/mine, o.sizes[kind]/theirs; max(x-y, y-x) > rounding*x {
			return cmp.Compare(x, y)
		}
	}
	return cmp.Or(
		cmp.Compare(o.ordinaryGPUs, p.ordinaryGPUs),
		cmp.Compare(float64(p.tasks)/mine, float64(o.tasks)/theirs),
		o.oldest.Compare(p.oldest),
	)
}

// overQuota returns how much of what o needs the quotas don't allow yet. Preemption never takes back more than the guarantee of o's role.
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

// lackingFor returns the larger of two shortages: what o still needs on the victim's agent, and what the quotas don't allow yet.
func (sim *simulation) lackingFor(o *Owner, v *victim) vector.Vector {
	over := sim.overQuota(o)
	return over.Plus(v.candidate.lacking().Beyond(over))
}

func (sim *simulation) setNeeded(o *Owner) {
	for _, v := range o.victims {
		sim.setTaken(v, false)
	}
	for _, v := range o.victims {
		v.needed = v.amounts.AtMost(sim.lackingFor(o, v))
		sim.setTaken(v, true)
	}
}

func (o *Owner) assignments() []*request.Assignment {
	plan := make([]*request.Assignment, len(o.candidates))
	for i, cand := range o.candidates {
		plan[i] = &request.Assignment{Agent: cand.Agent, Need: cand.Need, Ports: cand.Ports}
	}
	return plan
}
