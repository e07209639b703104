package request

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// leastQuiet is the minimum time that must pass without any task ending before an agent counts as quiet. A quiet agent
// may be full of long-running services, so requests prefer other agents.
const leastQuiet = 30 * time.Second

// Assignment is the part of a request that is planned on one agent. A request's assignments are its plan.
type Assignment struct {
	Agent   *cluster.Agent
	Need    vector.Vector
	Ports   uint64
	kept    resource.Resources // resources set aside for the request; also counted in Agent.Kept
	repeats int                // how often offerAgain has repeated the offer
}

// Candidate is an agent that a planner considers.
type Candidate struct {
	Assignment
	Room     vector.Vector // what the request can have now
	capacity vector.Vector // what the request could have if the agent were idle
	quiet    bool          // true if no task has ended on the agent for a long time
	score    float64
}

type planner struct {
	*Queue
	now     time.Time
	request *Request
	// ahead maps each agent to what earlier requests in line still need there.
	ahead map[*cluster.Agent]vector.Vector

	candidates []*Candidate
	seen       map[*cluster.Agent]*Candidate // nil for agents that the request can't use
	scanned    int                           // number of agents in State.AgentList that have been looked at
	throttled  bool                          // true once the principal's effort budget runs out; the plan is then incomplete
}

// Pin gives a request a fixed plan, until its pieces change, a planned agent goes away, or the planned resources are offered.
// A pinned request is first in line, and resources are set aside for it even if no other framework wants offers.
func (q *Queue) Pin(r *Request, plan []*Assignment) {
	q.release(r)
	r.assignments, r.pinned = plan, true
	q.wake()
}

// Unpin undoes Pin.
func (q *Queue) Unpin(r *Request) {
	if r.pinned {
		r.pinned, r.retryAt = false, time.Time{}
		q.wake()
	}
}

// plan assigns the request's pieces to agents. It returns false if they don't fit, or if the planner is throttled. The caller
// must first release all resources that are set aside for requests.
func (p *planner) plan() (plan []*Assignment, fits bool) {
	p.seen = make(map[*cluster.Agent]*Candidate)
	for _, c := range p.request.assignments { // start with the last plan's agents, so that they win ties
		p.candidateOf(c.Agent)
	}
	for _, piece := range p.request.Pieces {
		if !p.place(piece) {
			return nil, false
		}
	}
	for _, cand := range p.candidates {
		if !cand.Need.IsZero() {
			plan = append(plan, &Assignment{Agent: cand.Agent, Need: cand.Need, Ports: cand.Ports})
		}
	}
	return plan, len(plan) > 0
}

// place assigns copies of a piece to agents where they fit now. The remaining copies go to the agents that are closest to fitting them.
func (p *planner) place(piece Piece) bool {
	if piece.Agent != "" {
		cand := p.candidateOf(p.cluster.Agents[piece.Agent])
		return cand != nil && cand.Add(piece, cand.capacity, piece.Count) == piece.Count
	}
	left := piece.Count
	for i := 0; left > 0 && (i < len(p.candidates) || p.scan()); i++ {
		left -= p.candidates[i].Add(piece, p.candidates[i].Room, left)
	}
	open := slices.Clone(p.candidates)
	for left > 0 && len(open) > 0 && p.work(len(open)) {
		open = slices.DeleteFunc(open, func(cand *Candidate) bool { return cand.FitCount(piece, cand.capacity) == 0 })
		for _, cand := range open {
			cand.score = cand.shortfall(piece)
		}
		slices.SortStableFunc(open, func(x, y *Candidate) int { return cmp.Compare(x.score, y.score) })
		for _, cand := range open[:min(left, len(open))] {
			left -= cand.Add(piece, cand.capacity, 1)
		}
	}
	return left == 0
}

// work charges the principal's effort budget for looking at the given number of agents. It reports whether the planner may continue.
func (p *planner) work(agents int) bool {
	p.throttled = p.throttled || !p.cluster.Spend(p.now, p.request.Client.Framework.Effort, agents*cluster.FitEffort)
	return !p.throttled
}

// scan adds the next suitable agent to the candidates. It returns false if there is none.
func (p *planner) scan() bool {
	for before := len(p.candidates); p.scanned < len(p.cluster.AgentList) && !p.throttled; {
		p.candidateOf(p.cluster.AgentList[p.scanned])
		if p.scanned++; len(p.candidates) > before {
			return true
		}
	}
	return false
}

// candidateOf returns the candidate for an agent, or nil if the request can't use the agent.
func (p *planner) candidateOf(ag *cluster.Agent) *Candidate {
	if cand, seen := p.seen[ag]; seen || ag == nil || !p.work(ag.Weight) {
		return cand
	}
	c := p.request.Client
	suitable, known := p.cluster.Suits(p.now, c, ag)
	if p.throttled = !known; !suitable {
		p.seen[ag] = nil
		return nil
	}
	cand := &Candidate{Assignment: Assignment{Agent: ag}, Room: p.cluster.AmountsFor(c, ag.Available()).Beyond(p.ahead[ag])}
	cand.Room.AddAll(p.cluster.OfferedTo(c, ag), 1)
	cand.capacity, cand.quiet = p.cluster.AmountsFor(c, ag.Total), p.isQuiet(ag)
	p.seen[ag], p.candidates = cand, append(p.candidates, cand)
	return cand
}

// isQuiet reports whether no task has ended on the agent recently, meaning in the second half of the request's wait so far.
// This window grows so that the request eventually stops switching agents: once the window is longer than a typical
// task, agents that run such tasks no longer look quiet.
func (p *planner) isQuiet(ag *cluster.Agent) bool {
	if p.request.position == 0 {
		return false
	}
	waited := p.now.Sub(p.request.attempt.began)
	return waited > leastQuiet && p.now.Sub(ag.Ended) > max(leastQuiet, waited/2)
}

// FitCount returns how many more pieces fit into the room.
func (cand *Candidate) FitCount(piece Piece, room vector.Vector) int {
	n := int64(piece.Count)
	for name, amount := range piece.Amounts {
		if amount > 0 {
			n = min(n, (room.Get(name)-cand.Need.Get(name))/amount)
		}
	}
	return int(max(n, 0))
}

// Add places as many pieces as fit into the room, up to the given maximum. It returns the number placed.
func (cand *Candidate) Add(piece Piece, room vector.Vector, most int) int {
	n := min(cand.FitCount(piece, room), most)
	if n > 0 {
		cand.Need.AddAll(piece.Amounts, int64(n))
		cand.Ports = min(cand.Ports+piece.ports*uint64(min(n, cluster.MaxSparePorts)), cluster.MaxSparePorts)
	}
	return n
}

// shortfall measures how far the agent is from fitting one more piece, by adding up the missing fraction of each resource.
// An agent on which no task has ended recently gets a penalty (see isQuiet).
func (cand *Candidate) shortfall(piece Piece) (sum float64) {
	for name, amount := range piece.Amounts {
		if amount > 0 {
			sum += float64(min(max(cand.Need.Get(name)+amount-cand.Room.Get(name), 0), amount)) / float64(amount)
		}
	}
	if cand.quiet {
		sum += float64(len(piece.Amounts))
	}
	return sum
}
