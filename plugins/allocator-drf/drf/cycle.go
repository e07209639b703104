package drf

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// cycle is one pass over the marked agents.
type cycle struct {
	agents []*agent
	at     int
	prompt bool // it has only the agents that don't wait for the interval
}

// checkEvery is the number of agents after which a cycle checks whether it has to stop.
const checkEvery = 256

// Allocate implements allocator.Allocator.
func (a *Allocator) Allocate(ctx context.Context, r allocator.AllocateRequest) ([]allocator.Allocation, time.Time, error) {
	a.followUsage(r.Now)
	a.readTerms(r.Now)
	if a.paused(r.Now) {
		return nil, a.recovery.until, nil
	}
	if r.Now.Before(a.lastPrompt) {
		a.lastCycle, a.lastPrompt = r.Now, r.Now // the clock was set back; don't wait until it has caught up
	}
	a.resume(r.Now)
	a.expire(r.Now)
	a.takeBack(r.Now)
	a.reclaim(r.Now)
	if a.cycle == nil {
		a.begin(r.Now)
	}
	a.asked, a.guarantees = 0, len(a.quotas.required) > 0
	out, err := a.serveIfDue(r.Now, r.Max)
	if err != nil {
		return nil, time.Time{}, err
	}
	for a.cycle != nil && len(out) < r.Max && a.asked < maxAsked && ctx.Err() == nil {
		if out, err = a.work(r.Now, out, r.Max); err != nil {
			return nil, time.Time{}, err
		}
	}
	return out, a.nextWithLending(a.nextServe(r.Now, a.next(r.Now))), nil
}

// due reports whether it's time for a full cycle and there are agents to look at.
func (a *Allocator) due(now time.Time) bool {
	return len(a.candidates) > 0 && (a.urgent || !now.Before(a.lastCycle.Add(a.settings.interval)))
}

// next returns when Allocate has something to do even if nothing changes.
func (a *Allocator) next(now time.Time) (at time.Time) {
	cycle := a.lastCycle.Add(a.settings.interval)
	switch {
	case a.cycle != nil || a.due(now):
		return now
	case len(a.prompt) > 0:
		at = a.nextPrompt()
	case len(a.candidates) > 0 || len(a.expiries) > 0 && a.expiries[0].at.Before(cycle):
		at = cycle
	case len(a.expiries) > 0:
		at = a.expiries[0].at
	}
	if a.sweep.active && (at.IsZero() || a.sweep.next.Before(at)) {
		return a.sweep.next
	}
	return at
}

func (a *Allocator) nextPrompt() time.Time {
	return a.lastPrompt.Add(min(promptInterval, a.settings.interval))
}

// begin starts a cycle if it's time for one. The order of agents is random, so that none always comes first.
func (a *Allocator) begin(now time.Time) {
	full := a.due(now) || len(a.prompt) > 0 && !now.Before(a.lastCycle.Add(a.settings.interval))
	if !full && (len(a.prompt) == 0 || now.Before(a.nextPrompt())) {
		return
	}
	agents := a.prompt
	for _, ag := range agents {
		if ag.prompt = false; full {
			a.mark(ag)
		}
	}
	if full {
		agents, a.candidates, a.lastCycle, a.urgent = a.candidates, nil, now, false
		for _, ag := range agents {
			ag.candidate = false
		}
	}
	a.tree.freshen()
	a.random.Shuffle(len(agents), func(i, j int) { agents[i], agents[j] = agents[j], agents[i] })
	a.cycle, a.prompt, a.lastPrompt = &cycle{agents: agents, prompt: !full}, nil, now
}

// work continues the cycle with a limited number of agents.
func (a *Allocator) work(now time.Time, out []allocator.Allocation, most int) ([]allocator.Allocation, error) {
	c := a.cycle
	for range checkEvery {
		if a.asked >= maxAsked {
			return out, nil
		}
		if c.at == len(c.agents) {
			a.cycle = nil
			return out, nil
		}
		ag := c.agents[c.at]
		if !ag.gone && ag.Active && !ag.available().IsEmpty() {
			var err error
			var done bool
			if out, done, err = a.visit(now, ag, out, most); err != nil {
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

// visit offers what's free on the agent to clients in their order. It returns false if it had to stop
// because the caller wants no more allocations.
func (a *Allocator) visit(now time.Time, ag *agent, out []allocator.Allocation, most int) ([]allocator.Allocation, bool, error) {
	if a.reorder {
		a.reorder = false
		a.tree.recompute(a.tree.root)
	}
	a.visits++
	a.skipDecliners(now, ag)
	for first := true; ; first = false {
		if len(out) >= most {
			return out, false, nil
		}
		c, offer, borrowed := a.choose(now, ag, first)
		if c == nil {
			if len(a.waiting) > 0 { // they weren't asked
				a.mark(ag)
			}
			return out, true, nil
		}
		proposed, err := a.propose(ag, c, offer, borrowed)
		if err != nil {
			return nil, false, err
		}
		if len(out) == 0 { // the other agents will probably get a proposal each, too
			out = make([]allocator.Allocation, 0, min(most, len(a.cycle.agents)-a.cycle.at))
		}
		out = append(out, proposed)
		if ag.available().IsEmpty() || ag.onlySparePortsFree() { // hardly anybody wants those alone, and asking everybody takes long
			return out, true, nil
		}
	}
}

// propose counts an offer as allocated until the host answers.
func (a *Allocator) propose(
	ag *agent, c *client, offer resource.Resources, borrowed bool,
) (allocator.Allocation, error) {
	if err := a.grant(ag, c, offer); err != nil {
		return allocator.Allocation{}, err
	}
	if ag.remember(c, offer); a.mustGoAround(ag) {
		a.slots.pass(ag, c)
	}
	p := proposal{agent: ag, client: c, resources: offer}
	if borrowed {
		p.lentOn = ag
		a.changeOffers(ag, c.offersKey(), offer, 1)
	}
	a.lastID++
	a.proposed[a.lastID] = p
	return allocator.Allocation{
		ID: a.lastID, Framework: c.framework.ID, Role: c.role, Agent: ag.ID, Resources: offer, Borrowed: borrowed,
	}, nil
}
