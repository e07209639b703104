package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Resources freed by a finished task, or left over after a launch, are offered again promptly. Declined resources wait
// for the allocation interval. Otherwise, idle frameworks would pass every agent around as fast as they can answer.

const (
	// PromptInterval is the minimum time between the early cycles that reoffer freed resources. Tasks that end together yield one offer.
	PromptInterval = 10 * time.Millisecond
	// PromptDeclines is how many clients may decline an agent's freed resources before the next offer waits for the allocation interval.
	PromptDeclines = 3
	// maxRemembered limits the length of Use.offers.
	maxRemembered = 8
)

func (a *Agent) remember(c *Client, offer resource.Resources) {
	u := &a.Uses[a.UseOf(c)]
	u.offers = append(slices.Delete(u.offers, 0, max(0, len(u.offers)+1-maxRemembered)), offer)
}

// untouched reports whether the client is returning one of its offers completely unused. If so, the offer is removed from Use.offers.
func (a *Agent) untouched(c *Client, r resource.Resources) bool {
	at := a.UseOf(c)
	if at < 0 {
		return false
	}
	u := &a.Uses[at]
	if i := slices.IndexFunc(u.offers, r.Equal); i >= 0 {
		u.offers = slices.Delete(u.offers, i, i+1)
		return true
	}
	u.offers = nil // the client has used some of its offers
	return false
}

// Returned schedules an agent's next offer, after some of its resources have become free.
func (st *State) Returned(ag *Agent, declined bool) {
	switch {
	case !declined:
		ag.declines = PromptDeclines
	case ag.declines == 0:
		st.Mark(ag)
		return
	default:
		ag.declines--
	}
	if !ag.Prompt {
		ag.Prompt, ag.Declined = true, true
		st.Prompt = append(st.Prompt, ag)
	}
	ag.Declined = ag.Declined && declined
}

// Mark makes the next cycle look at the agent.
func (st *State) Mark(ag *Agent) {
	if !ag.Candidate {
		ag.Candidate = true
		st.Candidates = append(st.Candidates, ag)
	}
}

// MarkAll makes the next cycle look at all agents, without waiting for the interval. Call it when a framework starts to want more offers.
func (st *State) MarkAll() {
	st.Urgent = true
	for _, ag := range st.AgentList {
		st.Mark(ag)
	}
}

// Hold records that a quota is holding back some of the agent's resources. After ReleaseHeld, the next cycle looks at the agent again.
func (st *State) Hold(ag *Agent) {
	if !ag.Held {
		ag.Held = true
		st.held = append(st.held, ag)
	}
}

// ReleaseHeld makes the next cycle look at the agents that were passed to Hold. Call it when quotas may allow more offers.
func (st *State) ReleaseHeld() {
	for _, ag := range st.held {
		ag.Held = false
		if !ag.Gone {
			st.Mark(ag)
		}
	}
	st.held = st.held[:0]
}
