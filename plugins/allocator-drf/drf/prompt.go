package drf

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// What a task or a launch leaves is offered promptly. What is merely declined waits for the interval: otherwise, idle
// frameworks would pass every agent around as fast as they can answer.

const (
	// promptInterval is the shortest time between prompt cycles, so that tasks that end together cause one offer.
	promptInterval = 10 * time.Millisecond
	// promptDeclines is how many clients may decline a prompt offer before the next one has to wait.
	promptDeclines = 3
	// maxRemembered is how many offers a use remembers.
	maxRemembered = 8
)

// remember notes an offer that the client has been granted.
func (a *agent) remember(c *client, offer resource.Resources) {
	u := &a.uses[a.useOf(c)]
	u.offers = append(slices.Delete(u.offers, 0, max(0, len(u.offers)+1-maxRemembered)), offer)
}

// untouched reports whether what a client returns is a whole offer, and forgets that offer.
func (a *agent) untouched(c *client, r resource.Resources) bool {
	at := a.useOf(c)
	if at < 0 {
		return false
	}
	u := &a.uses[at]
	if i := slices.IndexFunc(u.offers, r.Equal); i >= 0 {
		u.offers = slices.Delete(u.offers, i, i+1)
		return true
	}
	u.offers = nil // it has used some of them
	return false
}

// returned decides when to offer an agent again on which something has become free.
func (a *Allocator) returned(ag *agent, declined bool) {
	switch {
	case !declined:
		ag.declines = promptDeclines
	case ag.declines == 0:
		a.mark(ag)
		return
	default:
		ag.declines--
	}
	if !ag.prompt {
		ag.prompt, ag.declined = true, true
		a.prompt = append(a.prompt, ag)
	}
	ag.declined = ag.declined && declined
}
