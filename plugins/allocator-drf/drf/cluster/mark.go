package cluster

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// What a task or a launch leaves is offered promptly. What is merely declined waits for the interval: otherwise, idle
// frameworks would pass every agent around as fast as they can answer.

const (
	// PromptInterval is the shortest time between prompt cycles, so that tasks that end together cause one offer.
	PromptInterval = 10 * time.Millisecond
	// PromptDeclines is how many clients may decline a prompt offer before the next one has to wait.
	PromptDeclines = 3
	// maxRemembered is how many offers a use remembers.
	maxRemembered = 8
)

// remember notes an offer that the client has been granted.
func (a *Agent) remember(c *Client, offer resource.Resources) {
	u := &a.Uses[a.UseOf(c)]
	u.offers = append(slices.Delete(u.offers, 0, max(0, len(u.offers)+1-maxRemembered)), offer)
}

// untouched reports whether what a client returns is a whole offer, and forgets that offer.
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
	u.offers = nil // it has used some of them
	return false
}

// Returned decides when to offer an agent again on which something has become free.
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

// MarkAll makes the next cycle look at all agents, without waiting for the interval. It's called if a
// framework wants offers that it didn't want before.
func (st *State) MarkAll() {
	st.Urgent = true
	for _, ag := range st.AgentList {
		st.Mark(ag)
	}
}

// Hold remembers that a quota keeps some of the agent's resources from being offered.
func (st *State) Hold(ag *Agent) {
	if !ag.Held {
		ag.Held = true
		st.held = append(st.held, ag)
	}
}

// ReleaseHeld marks the agents that quotas have kept from being offered. It's called when there may be more
// room.
func (st *State) ReleaseHeld() {
	for _, ag := range st.held {
		ag.Held = false
		if !ag.Gone {
			st.Mark(ag)
		}
	}
	st.held = st.held[:0]
}
