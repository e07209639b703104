// Package offer decides who gets each ordinary or borrowed offer. A cycle visits the agents that have changed (cycle.go), asks the clients
// in the order of their shares (choose.go), and works out what each may have (fit.go, borrow.go). The package may import cluster, share,
// quota and vector.
package offer

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

type cycle struct {
	agents []*cluster.Agent
	at     int
	prompt bool // this is an early cycle, which covers only the agents that shouldn't wait for the next allocation interval
}

// Offerer runs the offer cycles, which make both ordinary and borrowed offers.
type Offerer struct {
	cluster    *cluster.State
	cycle      *cycle    // in progress, or nil
	lastCycle  time.Time // when the last full cycle began
	lastPrompt time.Time // when the last cycle of any kind began
	visits     uint64    // number of times that a cycle has looked at an agent
	guarantees bool      // a client that wants offers may have less than its guarantee
}

// NewOfferer returns an Offerer for the cluster.
func NewOfferer(c *cluster.State) *Offerer { return &Offerer{cluster: c} }

// Reset abandons the cycle that is in progress.
func (o *Offerer) Reset() { o.cycle = nil }

// checkEvery is the number of agents after which a cycle checks whether it has to stop.
const checkEvery = 256

// Prepare begins a cycle if none is in progress and it's time for one. It must be called before each Run.
func (o *Offerer) Prepare(now time.Time) {
	if now.Before(o.lastPrompt) {
		o.lastCycle, o.lastPrompt = now, now // the clock was set back; don't wait until it has caught up
	}
	if o.cycle == nil {
		o.begin(now)
	}
	o.cluster.Asked, o.guarantees = 0, len(o.cluster.Quotas.Required) > 0
}

// InCycle reports whether a cycle is in progress.
func (o *Offerer) InCycle() bool { return o.cycle != nil }

// Run continues the cycle, and appends its proposals to the given slice. It stops early once the slice reaches the given length.
func (o *Offerer) Run(ctx context.Context, now time.Time, out []allocator.Allocation, most int) (_ []allocator.Allocation, err error) {
	for err == nil && o.cycle != nil && len(out) < most && o.cluster.Asked < cluster.MaxAsked && ctx.Err() == nil {
		out, err = o.work(now, out, most)
	}
	return out, err
}

// Due reports whether it's time for a full cycle and there are agents to look at.
func (o *Offerer) Due(now time.Time) bool {
	return len(o.cluster.Candidates) > 0 && (o.cluster.Urgent || !now.Before(o.lastCycle.Add(o.cluster.Interval)))
}

// Next returns the time when Allocate will next have work to do, even if the cluster doesn't change.
func (o *Offerer) Next(now time.Time) (at time.Time) {
	cycle := o.lastCycle.Add(o.cluster.Interval)
	switch {
	case o.cycle != nil || o.Due(now):
		return now
	case len(o.cluster.Prompt) > 0:
		at = o.nextPrompt()
	case len(o.cluster.Candidates) > 0 || len(o.cluster.Expiries) > 0 && o.cluster.Expiries[0].At.Before(cycle):
		at = cycle
	case len(o.cluster.Expiries) > 0:
		at = o.cluster.Expiries[0].At
	}
	return at
}

func (o *Offerer) nextPrompt() time.Time {
	return o.lastPrompt.Add(min(cluster.PromptInterval, o.cluster.Interval))
}

// begin starts a cycle if it's time for one. It shuffles the agents, so that no agent always comes first. In an urgent
// cycle, such as after a framework has revived offers, it then reorders them with packGPUs.
func (o *Offerer) begin(now time.Time) {
	full := o.Due(now) || len(o.cluster.Prompt) > 0 && !now.Before(o.lastCycle.Add(o.cluster.Interval))
	if !full && (len(o.cluster.Prompt) == 0 || now.Before(o.nextPrompt())) {
		return
	}
	agents, urgent := o.cluster.Prompt, o.cluster.Urgent
	for _, ag := range agents {
		if ag.Prompt = false; full {
			o.cluster.Mark(ag)
		}
	}
	if full {
		agents, o.cluster.Candidates, o.lastCycle, o.cluster.Urgent = o.cluster.Candidates, nil, now, false
		for _, ag := range agents {
			ag.Candidate = false
		}
	}
	o.cluster.Tree.Freshen()
	o.cluster.Random.Shuffle(len(agents), func(i, j int) { agents[i], agents[j] = agents[j], agents[i] })
	if urgent { // later cycles stay random, so that a framework that can't use the packed agents is offered the others
		o.packGPUs(agents)
	}
	o.cycle, o.cluster.Prompt, o.lastPrompt = &cycle{agents: agents, prompt: !full}, nil, now
}

func (o *Offerer) work(now time.Time, out []allocator.Allocation, most int) ([]allocator.Allocation, error) {
	c := o.cycle
	for range checkEvery {
		if o.cluster.Asked >= cluster.MaxAsked {
			return out, nil
		}
		if c.at == len(c.agents) {
			o.cycle = nil
			return out, nil
		}
		ag := c.agents[c.at]
		if !ag.Gone && ag.Active && !ag.Available().IsEmpty() {
			var err error
			var done bool
			if out, done, err = o.visit(now, ag, out, most); err != nil {
				return nil, err
			}
			if !done {
				return out, nil // the next call continues with this agent
			}
		}
		c.at++
	}
	return out, nil
}

// visit offers the agent's free resources to clients, in order. It returns false if it stopped early because out is full.
func (o *Offerer) visit(now time.Time, ag *cluster.Agent, out []allocator.Allocation, most int) ([]allocator.Allocation, bool, error) {
	o.cluster.SortTree()
	o.BeginVisit(now, ag)
	for first := true; ; first = false {
		if len(out) >= most {
			return out, false, nil
		}
		c, offer, borrowed := o.choose(now, ag, first)
		if c == nil {
			if len(o.cluster.Throttled) > 0 { // throttled principals weren't asked, so visit the agent again in the next cycle
				o.cluster.Mark(ag)
			}
			return out, true, nil
		}
		proposed, err := o.cluster.Propose(ag, c, offer, borrowed)
		if err != nil {
			return nil, false, err
		}
		if len(out) == 0 { // preallocate, because each remaining agent will probably get a proposal too
			out = make([]allocator.Allocation, 0, min(most, len(o.cycle.agents)-o.cycle.at))
		}
		out = append(out, proposed)
		if ag.Available().IsEmpty() || ag.OnlySparePortsFree() { // hardly anybody wants only ports, and asking every client is slow
			return out, true, nil
		}
	}
}
