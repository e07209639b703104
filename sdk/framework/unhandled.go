package framework

import (
	"slices"
	"sync"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// unhandledOffers tracks the offers that wait for a handler. The master keeps replacing offers that time out, so they would fill a slow
// scheduler's memory. The zero value is ready to use, and it's safe for concurrent use.
type unhandledOffers struct {
	mu     sync.Mutex
	events map[string]*scheduler.Event_Offers // by offer ID
}

func (u *unhandledOffers) add(e *scheduler.Event_Offers) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.events == nil {
		u.events = map[string]*scheduler.Event_Offers{}
	}
	for _, o := range e.GetOffers() {
		u.events[o.GetId().GetValue()] = e
	}
}

// remove takes an offer out of its event, and reports whether it was still waiting.
func (u *unhandledOffers) remove(id string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	e := u.events[id]
	if e != nil {
		e.Offers = slices.DeleteFunc(e.Offers, func(o *mesos.Offer) bool { return o.GetId().GetValue() == id })
		delete(u.events, id)
	}
	return e != nil
}

// take stops tracking an event, and reports whether it has any offers left.
func (u *unhandledOffers) take(e *scheduler.Event_Offers) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, o := range e.GetOffers() {
		delete(u.events, o.GetId().GetValue())
	}
	return len(e.GetOffers()) > 0
}
