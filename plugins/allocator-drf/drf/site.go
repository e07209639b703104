package drf

import (
	"cmp"
	"slices"
	"time"
)

// site is an agent that suits an owner. For an owner without a request, one site stands for all such agents.
type site struct {
	spot
	reserved vector // the part of the room that is reserved for the owner's role
	victims  []*victim
	price    *price // of one more of the current piece
}

// price is what has to be taken back so that more pieces fit on a site.
type price struct {
	pieces int // 0 if none would fit
	tasks  int
	sizes  [victimKinds]float64
	oldest time.Time
}

func (s *site) lacking() vector {
	if s == nil {
		return nil
	}
	return s.need.beyond(s.room)
}

// makeRoom chooses an owner's victims, and counts its need as met. If it wouldn't be, nothing changes and the result is false.
func (d *draft) makeRoom(o *owner) bool {
	if !d.chooseVictims(o) {
		o.sites = nil
		o.undo(d)
		return false
	}
	d.attribute(o)
	if o.request == nil { // it gets as much as there is
		o.need = o.need.beyond(d.lackingFor(o, &victim{site: o.sites[0]}))
		o.sites[0].need = o.need
	}
	o.sites = slices.DeleteFunc(o.sites, func(s *site) bool { return s.need.isZero() })
	for _, s := range o.sites {
		d.count(s.agent, o.client.role, s.need.beyond(s.reserved), 1)
	}
	return true
}

// chooseVictims takes what the owner lacks on its sites, and then what the quotas require. It reports whether that's enough.
func (d *draft) chooseVictims(o *owner) bool {
	all := d.survey(o)
	sortVictims(all)
	overQuota := func() vector { return d.overQuota(o) }
	if o.request == nil {
		o.victims = d.takeUntil(o, o.sites[0].victims, o.sites[0].lacking)
	} else if !d.placeAll(o) {
		return false
	}
	forQuotas := d.takeUntil(o, all, overQuota)
	if o.request != nil && len(o.victims) > 0 && len(forQuotas) > 0 { // these have to go in any case, and the pieces may fit in their place
		for _, v := range o.victims {
			d.setTaken(v, false)
		}
		if o.victims = forQuotas; !d.placeAll(o) {
			return false
		}
		forQuotas = d.takeUntil(o, all, overQuota)
	}
	o.victims = d.spare(append(o.victims, forQuotas...), func(v *victim) vector { return d.lackingFor(o, v) })
	return o.request == nil || overQuota().isZero() && o.isEntitled()
}

// undo takes all that the draft has counted for an owner out of the quotas.
func (o *owner) undo(d *draft) {
	for _, s := range o.sites {
		d.count(s.agent, o.client.role, s.need.beyond(s.reserved), -1)
	}
	for _, v := range slices.Concat(o.own, o.victims) {
		d.setTaken(v, false)
	}
}

// survey finds the owner's sites. It returns the possible victims on all agents: freeing one that doesn't suit the owner lets the owner
// have what has been kept free for others elsewhere.
func (d *draft) survey(o *owner) (all []*victim) {
	c, everywhere := o.client, &site{}
	if o.request == nil {
		o.sites, everywhere.need = []*site{everywhere}, o.need
	} else {
		o.need = o.request.sum
	}
	for _, ag := range d.list {
		if !ag.Active {
			continue
		}
		victims := slices.DeleteFunc(d.victimsOn(ag, o), func(v *victim) bool {
			mine := v.task == nil && v.framework == c.framework.ID && v.role == c.role
			if mine && o.request != nil && v.kind == borrowedOffers { // its tasks would borrow, so it needs ordinary offers instead
				return false
			}
			if mine && o.request != nil {
				d.setTaken(v, true)
				o.own = append(o.own, v)
			}
			return mine
		})
		switch suitable, _ := d.suits(d.now, c, ag); {
		case suitable && o.request != nil:
			o.sites = append(o.sites, d.siteOn(c, ag, victims))
		case suitable:
			everywhere.include(d.siteOn(c, ag, victims))
		}
		all = append(all, victims...)
	}
	sortVictims(everywhere.victims)
	for name := range o.need {
		o.surplus.add(name, min(max(d.quotas.surplus(name), 0), unlimited))
	}
	return slices.DeleteFunc(all, func(v *victim) bool { return o.request == nil && v.kind == ordinaryOffers })
}

func (d *draft) siteOn(c *client, ag *agent, victims []*victim) *site {
	s := &site{victims: victims, reserved: d.amountsFor(c, ag.available().Reserved())}
	s.agent, s.room = ag, d.amountsFor(c, ag.available()).plus(d.change[ag])
	if i := ag.useOf(c); i >= 0 {
		offered := d.offeredTo(c, ag).beyond(d.lendableAmounts(ag.uses[i].resources)) // so much of its offers must be reserved
		s.room, s.reserved = s.room.plus(offered), s.reserved.plus(offered)
	}
	for _, v := range victims {
		v.site = s
	}
	sortVictims(victims)
	return s
}

// include adds an agent to the site of an owner without a request. Nothing is kept for that owner, so rescinding an ordinary offer
// wouldn't help it. It's first in line when the offer comes back.
func (s *site) include(one *site) {
	for _, v := range one.victims {
		if v.kind == ordinaryOffers {
			one.room.addAll(v.amounts, 1)
		} else {
			v.site, s.victims = s, append(s.victims, v)
		}
	}
	if one.room.get(cpus) > 0 && one.room.get(mem) > 0 { // no task could use the rest without them
		s.room.addAll(one.room.beyond(one.reserved), 1)
	}
}

// placeAll places all pieces of the owner's request, and reports whether they fit. Its need is then what isn't reserved for it.
func (d *draft) placeAll(o *owner) bool {
	byID := make(map[string][]*site, len(o.sites))
	for i, s := range o.sites {
		byID[s.agent.ID], s.need, s.ports = o.sites[i:i+1], nil, 0
	}
	byID[""] = o.sites
	for _, one := range o.request.pieces {
		if !d.place(o, one, byID[one.agent]) {
			return false
		}
	}
	o.need = nil
	for _, s := range o.sites {
		o.need.addAll(s.need.beyond(s.reserved), 1)
	}
	return true
}

// place puts pieces where they fit already, and each of the others where it's cheapest to make room.
func (d *draft) place(o *owner, one piece, sites []*site) bool {
	left := one.count
	for _, s := range sites {
		left -= s.add(one, s.room, left)
	}
	cheaper := func(x, y *site) int { return x.price.compare(y.price, left) }
	var open []*site // sorted by price
	most := 0        // the most pieces that a price has been for
	reprice := func(s *site) bool {
		s.price = d.priceOf(o, s, one)
		most = max(most, s.price.pieces)
		return s.price.pieces > 0
	}
	for _, s := range sites {
		if left > 0 && reprice(s) {
			open = append(open, s)
		}
	}
	for first := true; left > 0 && len(open) > 0; first = false {
		if first || left < most { // room for more pieces than are left is wasted, which changes the order
			d.work += len(open)
			slices.SortStableFunc(open, cheaper)
		}
		best := open[0]
		o.victims = append(o.victims, d.takeFor(o, best, one)...) // none, if taking others has made them safe since
		left -= best.add(one, best.room, left)
		if open = open[1:]; reprice(best) {
			at, _ := slices.BinarySearchFunc(open, best, cheaper)
			open = slices.Insert(open, at, best)
		}
	}
	return left == 0
}

// takeFor takes the victims that let one more piece fit on a site. It takes none if that isn't possible.
func (d *draft) takeFor(o *owner, s *site, one piece) []*victim {
	d.work += len(s.victims)
	need := s.need.plus(one.amounts)
	lacking := func() vector { return need.beyond(s.room) }
	taken := d.takeUntil(o, s.victims, lacking)
	if lacking().isZero() {
		return d.spare(taken, func(*victim) vector { return lacking() })
	}
	for _, v := range taken {
		d.setTaken(v, false)
	}
	return nil
}

func (d *draft) priceOf(o *owner, s *site, one piece) *price {
	taken := d.takeFor(o, s, one)
	p := &price{pieces: s.holds(one, s.room), oldest: d.now}
	for _, v := range taken {
		d.setTaken(v, false)
		if p.sizes[v.kind] += v.size; v.task != nil {
			p.tasks++
			p.oldest = slices.MinFunc([]time.Time{p.oldest, v.since}, time.Time.Compare)
		}
	}
	return p
}

// compare orders prices by how much is taken for each of the pieces that are left, then by the number of tasks, and then by their age.
func (p *price) compare(o *price, left int) int {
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
func (d *draft) overQuota(o *owner) vector {
	one, allowed := o.client.node.quota, make(vector, len(o.need))
	for name := range allowed {
		if allowed[name], _ = d.quotas.room(one, "", name); one.guarantees(name) {
			allowed[name] = min(allowed[name], one.wanted(name)+o.surplus.get(name))
		}
	}
	return o.need.beyond(allowed)
}

// isEntitled reports whether some of the owner's need lies within its guarantee.
func (o *owner) isEntitled() bool {
	for name, amount := range o.need {
		if amount > 0 && o.client.node.quota.wanted(name) > 0 {
			return true
		}
	}
	return false
}

// lackingFor returns what the owner lacks on a victim's site or because of the quotas, whichever is more.
func (d *draft) lackingFor(o *owner, v *victim) vector {
	over := d.overQuota(o)
	return over.plus(v.site.lacking().beyond(over))
}

// attribute works out how much of each victim the owner needs.
func (d *draft) attribute(o *owner) {
	for _, v := range o.victims {
		d.setTaken(v, false)
	}
	for _, v := range o.victims {
		v.lacking = v.amounts.atMost(d.lackingFor(o, v))
		d.setTaken(v, true)
	}
}

// claims returns the owner's plan.
func (o *owner) claims() []*claim {
	claims := make([]*claim, len(o.sites))
	for i, s := range o.sites {
		claims[i] = &claim{agent: s.agent, need: s.need, ports: s.ports}
	}
	return claims
}
