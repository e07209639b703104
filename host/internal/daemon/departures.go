package daemon

import (
	"context"
	"sync"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// mostDeparting is how many events about departed frameworks can be in the loop's queue at a time.
const mostDeparting = 32

// departures feeds events about disconnected or expired frameworks to the loop, a few at a time. A tenant can cause thousands at once, and
// each changes the registry, so other tenants' calls would otherwise wait behind all of them. It is safe for concurrent use.
type departures struct {
	loop interface {
		Post(master.Event)
		Settle(context.Context) error
	}

	mu      sync.Mutex
	waiting []master.Event
	running bool
}

// post queues an event without waiting.
func (d *departures) post(ev master.Event) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = append(d.waiting, ev)
	if !d.running {
		d.running = true
		go d.run()
	}
}

func (d *departures) run() {
	for d.postSome() {
		_ = d.loop.Settle(context.Background()) // a loop that has stopped drops the rest
	}
}

// postSome posts up to mostDeparting waiting events to the loop, and reports whether there were any.
func (d *departures) postSome() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := min(len(d.waiting), mostDeparting)
	for _, ev := range d.waiting[:n] {
		d.loop.Post(ev)
	}
	d.waiting, d.running = d.waiting[n:], n > 0
	if n == 0 {
		d.waiting = nil
	}
	return d.running
}
