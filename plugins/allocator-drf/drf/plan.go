package drf

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// leastQuiet is how long a request waits for agents on which no task ends before it prefers others. They may be full of services.
const leastQuiet = 30 * time.Second

// claim is the part of a request that is planned on one agent.
type claim struct {
	agent   *agent
	need    vector
	ports   uint64
	kept    resource.Resources // part of agent.kept
	repeats int                // how often it has been offered again
}

// spot is an agent that a planner considers.
type spot struct {
	claim
	room     vector // what the request can have now
	capacity vector // what it can have in the end
	quiet    bool   // no task has ended there for a long time
	rank     float64
}

// planner places the pieces of a request on agents.
type planner struct {
	*Allocator
	now     time.Time
	request *request
	// promised is what requests that are ahead in line still need.
	promised map[*agent]vector

	spots   []*spot
	seen    map[*agent]*spot // nil for those that aren't suitable
	scanned int              // number of agents in Allocator.list that have been looked at
	tired   bool             // the principal has no effort left, so the plan is incomplete
}

// pin replaces a request's plan with one that stays until the pieces change, one of its agents goes, or the room is offered. The
// request is then first in line, and room is kept for it even if nobody else wants offers.
func (a *Allocator) pin(r *request, claims []*claim) {
	a.unkeep(r)
	r.claims, r.pinned = claims, true
	a.requests.wake()
}

// unpin undoes pin.
func (a *Allocator) unpin(r *request) {
	if r.pinned {
		r.pinned, r.retryAt = false, time.Time{}
		a.requests.wake()
	}
}

// plan returns false if the pieces don't fit, or if the planner is tired. No room may be kept when it's called.
func (p *planner) plan() (claims []*claim, fits bool) {
	p.seen = make(map[*agent]*spot)
	for _, c := range p.request.claims { // among equals, the agents of the last plan stay
		p.spotOf(c.agent)
	}
	for _, one := range p.request.pieces {
		if !p.place(one) {
			return nil, false
		}
	}
	for _, s := range p.spots {
		if !s.need.isZero() {
			claims = append(claims, &claim{agent: s.agent, need: s.need, ports: s.ports})
		}
	}
	return claims, len(claims) > 0
}

// place puts pieces where they fit now, and the rest where the least is lacking.
func (p *planner) place(one piece) bool {
	if one.agent != "" {
		s := p.spotOf(p.agents[one.agent])
		return s != nil && s.add(one, s.capacity, one.count) == one.count
	}
	left := one.count
	for i := 0; left > 0 && (i < len(p.spots) || p.scan()); i++ {
		left -= p.spots[i].add(one, p.spots[i].room, left)
	}
	open := slices.Clone(p.spots)
	for left > 0 && len(open) > 0 && p.work(len(open)) {
		open = slices.DeleteFunc(open, func(s *spot) bool { return s.holds(one, s.capacity) == 0 })
		for _, s := range open {
			s.rank = s.shortfall(one)
		}
		slices.SortStableFunc(open, func(x, y *spot) int { return cmp.Compare(x.rank, y.rank) })
		for _, s := range open[:min(left, len(open))] {
			left -= s.add(one, s.capacity, 1)
		}
	}
	return left == 0
}

// work counts the effort to look at so many agents, and reports whether the planner may continue.
func (p *planner) work(agents int) bool {
	p.tired = p.tired || !p.spend(p.now, p.request.client.framework.effort, agents*fitEffort)
	return !p.tired
}

// scan adds the next suitable agent to the spots. It returns false if there is none.
func (p *planner) scan() bool {
	for before := len(p.spots); p.scanned < len(p.list) && !p.tired; {
		p.spotOf(p.list[p.scanned])
		if p.scanned++; len(p.spots) > before {
			return true
		}
	}
	return false
}

// spotOf returns the spot of an agent, or nil if the request can't use the agent.
func (p *planner) spotOf(ag *agent) *spot {
	if s, seen := p.seen[ag]; seen || ag == nil || !p.work(ag.weight) {
		return s
	}
	c := p.request.client
	suitable, known := p.suits(p.now, c, ag)
	if p.tired = !known; !suitable {
		p.seen[ag] = nil
		return nil
	}
	s := &spot{claim: claim{agent: ag}, room: p.amountsFor(c, ag.available()).beyond(p.promised[ag])}
	s.room.addAll(p.offeredTo(c, ag), 1)
	s.capacity, s.quiet = p.amountsFor(c, ag.Total), p.isQuiet(ag)
	p.seen[ag], p.spots = s, append(p.spots, s)
	return s
}

// isQuiet reports whether no task has ended on the agent during the second half of the request's wait. That span grows, so a
// request stops moving on once it has waited longer than tasks take.
func (p *planner) isQuiet(ag *agent) bool {
	if p.request.ticket == 0 {
		return false
	}
	waited := p.now.Sub(p.request.attempt.began)
	return waited > leastQuiet && p.now.Sub(ag.ended) > max(leastQuiet, waited/2)
}

// suits reports whether the client can be offered the agent. For known, see satisfies.
func (a *Allocator) suits(now time.Time, c *client, ag *agent) (yes, known bool) {
	if ag.gone || allocator.AgentObstacle(&c.framework.Framework, c.role, &ag.Agent) != "" {
		return false, true
	}
	return a.satisfies(now, c, ag)
}

// fungible reports whether any task can use a resource in place of an equal amount with the same name.
func fungible(x resource.Resource) bool { return counted(&x) && x.Disk == nil }

// amountsFor returns how much of the resources can go to the client's pieces.
func (a *Allocator) amountsFor(c *client, r resource.Resources) (amounts vector) {
	for x := range c.framework.Capabilities.Usable(r.AllocatableTo(c.role)).All() {
		if fungible(x) {
			amounts.add(a.names.of(x.Name), int64(x.Scalar))
		}
	}
	return amounts
}

// holds returns how many more pieces fit into the room.
func (s *spot) holds(one piece, room vector) int {
	n := int64(one.count)
	for name, amount := range one.amounts {
		if amount > 0 {
			n = min(n, (room.get(name)-s.need.get(name))/amount)
		}
	}
	return int(max(n, 0))
}

// add places as many pieces as fit into the room, but no more than most. It returns how many.
func (s *spot) add(one piece, room vector, most int) int {
	n := min(s.holds(one, room), most)
	if n > 0 {
		s.need.addAll(one.amounts, int64(n))
		s.ports = min(s.ports+one.ports*uint64(min(n, maxSparePorts)), maxSparePorts)
	}
	return n
}

// shortfall says how far one more piece is from fitting: the sum of the fractions of its resources that are lacking. Quiet agents come last.
func (s *spot) shortfall(one piece) (sum float64) {
	for name, amount := range one.amounts {
		if amount > 0 {
			sum += float64(min(max(s.need.get(name)+amount-s.room.get(name), 0), amount)) / float64(amount)
		}
	}
	if s.quiet {
		sum += float64(len(one.amounts))
	}
	return sum
}
