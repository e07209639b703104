package request

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// leastQuiet is how long a request waits for agents on which no task ends before it prefers others. They may be full of services.
const leastQuiet = 30 * time.Second

// Assignment is the part of a request that is planned on one agent.
type Assignment struct {
	Agent   *cluster.Agent
	Need    vector.Vector
	Ports   uint64
	kept    resource.Resources // part of agent.kept
	repeats int                // how often it has been offered again
}

// Candidate is an agent that a planner considers.
type Candidate struct {
	Assignment
	Room     vector.Vector // what the request can have now
	capacity vector.Vector // what it can have in the end
	quiet    bool          // no task has ended there for a long time
	score    float64
}

// planner places the pieces of a request on agents.
type planner struct {
	*Queue
	now     time.Time
	request *Request
	// promised is what requests that are ahead in line still need.
	promised map[*cluster.Agent]vector.Vector

	candidates []*Candidate
	seen       map[*cluster.Agent]*Candidate // nil for those that aren't suitable
	scanned    int                           // number of agents in Allocator.list that have been looked at
	throttled  bool                          // the principal has no effort left, so the plan is incomplete
}

// Pin replaces a request's plan with one that stays until the pieces change, one of its agents goes, or the room is offered. The
// request is then first in line, and room is kept for it even if nobody else wants offers.
func (q *Queue) Pin(r *Request, claims []*Assignment) {
	q.release(r)
	r.assignments, r.pinned = claims, true
	q.wake()
}

// Unpin undoes pin.
func (q *Queue) Unpin(r *Request) {
	if r.pinned {
		r.pinned, r.retryAt = false, time.Time{}
		q.wake()
	}
}

// plan returns false if the pieces don't fit, or if the planner is tired. No room may be kept when it's called.
func (p *planner) plan() (claims []*Assignment, fits bool) {
	p.seen = make(map[*cluster.Agent]*Candidate)
	for _, c := range p.request.assignments { // among equals, the agents of the last plan stay
		p.candidateOf(c.Agent)
	}
	for _, one := range p.request.Pieces {
		if !p.place(one) {
			return nil, false
		}
	}
	for _, s := range p.candidates {
		if !s.Need.IsZero() {
			claims = append(claims, &Assignment{Agent: s.Agent, Need: s.Need, Ports: s.Ports})
		}
	}
	return claims, len(claims) > 0
}

// place puts pieces where they fit now, and the rest where the least is lacking.
func (p *planner) place(one Piece) bool {
	if one.Agent != "" {
		s := p.candidateOf(p.cluster.Agents[one.Agent])
		return s != nil && s.Add(one, s.capacity, one.Count) == one.Count
	}
	left := one.Count
	for i := 0; left > 0 && (i < len(p.candidates) || p.scan()); i++ {
		left -= p.candidates[i].Add(one, p.candidates[i].Room, left)
	}
	open := slices.Clone(p.candidates)
	for left > 0 && len(open) > 0 && p.work(len(open)) {
		open = slices.DeleteFunc(open, func(s *Candidate) bool { return s.FitCount(one, s.capacity) == 0 })
		for _, s := range open {
			s.score = s.shortfall(one)
		}
		slices.SortStableFunc(open, func(x, y *Candidate) int { return cmp.Compare(x.score, y.score) })
		for _, s := range open[:min(left, len(open))] {
			left -= s.Add(one, s.capacity, 1)
		}
	}
	return left == 0
}

// work counts the effort to look at so many agents, and reports whether the planner may continue.
func (p *planner) work(agents int) bool {
	p.throttled = p.throttled || !p.cluster.Spend(p.now, p.request.Client.Framework.Effort, agents*cluster.FitEffort)
	return !p.throttled
}

// scan adds the next suitable agent to the spots. It returns false if there is none.
func (p *planner) scan() bool {
	for before := len(p.candidates); p.scanned < len(p.cluster.AgentList) && !p.throttled; {
		p.candidateOf(p.cluster.AgentList[p.scanned])
		if p.scanned++; len(p.candidates) > before {
			return true
		}
	}
	return false
}

// candidateOf returns the spot of an agent, or nil if the request can't use the agent.
func (p *planner) candidateOf(ag *cluster.Agent) *Candidate {
	if s, seen := p.seen[ag]; seen || ag == nil || !p.work(ag.Weight) {
		return s
	}
	c := p.request.Client
	suitable, known := p.cluster.Suits(p.now, c, ag)
	if p.throttled = !known; !suitable {
		p.seen[ag] = nil
		return nil
	}
	s := &Candidate{Assignment: Assignment{Agent: ag}, Room: p.cluster.AmountsFor(c, ag.Available()).Beyond(p.promised[ag])}
	s.Room.AddAll(p.cluster.OfferedTo(c, ag), 1)
	s.capacity, s.quiet = p.cluster.AmountsFor(c, ag.Total), p.isQuiet(ag)
	p.seen[ag], p.candidates = s, append(p.candidates, s)
	return s
}

// isQuiet reports whether no task has ended on the agent during the second half of the request's wait. That span grows, so a
// request stops moving on once it has waited longer than tasks take.
func (p *planner) isQuiet(ag *cluster.Agent) bool {
	if p.request.position == 0 {
		return false
	}
	waited := p.now.Sub(p.request.attempt.began)
	return waited > leastQuiet && p.now.Sub(ag.Ended) > max(leastQuiet, waited/2)
}

// FitCount returns how many more pieces fit into the room.
func (s *Candidate) FitCount(one Piece, room vector.Vector) int {
	n := int64(one.Count)
	for name, amount := range one.Amounts {
		if amount > 0 {
			n = min(n, (room.Get(name)-s.Need.Get(name))/amount)
		}
	}
	return int(max(n, 0))
}

// Add places as many pieces as fit into the room, but no more than most. It returns how many.
func (s *Candidate) Add(one Piece, room vector.Vector, most int) int {
	n := min(s.FitCount(one, room), most)
	if n > 0 {
		s.Need.AddAll(one.Amounts, int64(n))
		s.Ports = min(s.Ports+one.ports*uint64(min(n, cluster.MaxSparePorts)), cluster.MaxSparePorts)
	}
	return n
}

// shortfall says how far one more piece is from fitting: the sum of the fractions of its resources that are lacking. Quiet agents come last.
func (s *Candidate) shortfall(one Piece) (sum float64) {
	for name, amount := range one.Amounts {
		if amount > 0 {
			sum += float64(min(max(s.Need.Get(name)+amount-s.Room.Get(name), 0), amount)) / float64(amount)
		}
	}
	if s.quiet {
		sum += float64(len(one.Amounts))
	}
	return sum
}
