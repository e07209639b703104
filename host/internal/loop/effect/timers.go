package effect

import (
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// Now returns the current time on both clocks.
func Now() loop.Time {
	t := time.Now()
	return loop.Time{Wall: t.UTC(), Mono: t.Sub(origin)}
}

var origin = time.Now()

// Timers implements the timers of a state machine. It is safe for concurrent use.
type Timers[ID comparable] struct {
	fired func(ID)

	mu      sync.Mutex
	running map[ID]*time.Timer
	stopped bool
}

// NewTimers returns timers that call fired in their own goroutines.
func NewTimers[ID comparable](fired func(ID)) *Timers[ID] {
	return &Timers[ID]{fired: fired, running: map[ID]*time.Timer{}}
}

// timerGrid is what long timers are rounded up to. So thousands of pings wake the daemon ten times a second, and not once each.
const timerGrid = 100 * time.Millisecond

// Set starts a timer. It replaces a running timer with the same ID.
func (t *Timers[ID]) Set(id ID, after time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopped {
		return
	}
	if old := t.running[id]; old != nil {
		old.Stop()
	}
	if after >= 100*timerGrid {
		after += timerGrid - (time.Since(origin)+after)%timerGrid
	}
	var timer *time.Timer
	timer = time.AfterFunc(after, func() {
		t.mu.Lock()
		mine := t.running[id] == timer
		if mine {
			delete(t.running, id)
		}
		t.mu.Unlock()
		if mine {
			t.fired(id)
		}
	})
	t.running[id] = timer
}

// Cancel stops a timer if it is running.
func (t *Timers[ID]) Cancel(id ID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if timer := t.running[id]; timer != nil {
		timer.Stop()
		delete(t.running, id)
	}
}

// Stop stops all timers for good.
func (t *Timers[ID]) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stopped = true
	for _, timer := range t.running {
		timer.Stop()
	}
	clear(t.running)
}
