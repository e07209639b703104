package framework

import (
	"slices"
	"sync"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// UnhandledOffers removes rescinded offers from the events that wait for a handler. The master keeps replacing offers that time out, so they
// would fill a slow scheduler's memory. You need one only if you queue events yourself, because [Framework] has its own. The zero value is
// ready to use, and it's safe for concurrent use.
type UnhandledOffers struct {
	mu     sync.Mutex
	events map[string]*scheduler.Event_Offers // by offer ID
}

// Admit reports whether to queue an event. It refuses a RESCIND whose offer is still waiting, and takes that offer out of its event.
// So don't read the offers of a queued event until you've called Take.
func (u *UnhandledOffers) Admit(e *scheduler.Event) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.events == nil {
		u.events = map[string]*scheduler.Event_Offers{}
	}
	for _, o := range e.GetOffers().GetOffers() {
		u.events[o.GetId().GetValue()] = e.GetOffers()
	}
	id := e.GetRescind().GetOfferId().GetValue()
	waiting := u.events[id]
	if e.GetRescind() == nil || waiting == nil {
		return true
	}
	waiting.Offers = slices.DeleteFunc(waiting.Offers, func(o *mesos.Offer) bool { return o.GetId().GetValue() == id })
	delete(u.events, id)
	return false
}

// Take reports whether to handle an event whose turn has come. It returns false if all of the event's offers were rescinded. The event
// doesn't change afterward. It may be nil.
func (u *UnhandledOffers) Take(e *scheduler.Event) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, o := range e.GetOffers().GetOffers() {
		delete(u.events, o.GetId().GetValue())
	}
	return e.GetOffers() == nil || len(e.GetOffers().GetOffers()) > 0
}
