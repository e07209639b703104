package effect

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
)

// ErrStopped means that the loop has stopped and accepts no more events.
var ErrStopped = errors.New("the event loop has stopped")

// Machine is a state machine with events E, effects F and an immutable snapshot S of its state.
type Machine[E, F, S any] interface {
	Step(t loop.Time, event E) []F
	State() *S
}

// Lagging is a Machine that can put events aside and finish them in later steps, in order.
type Lagging interface {
	// Behind returns the number of steps since the oldest unfinished event arrived, including the step in which it arrived.
	Behind() uint64
}

// Loop drives a machine in one goroutine: it steps the machine through the queued events, publishes its state, and then
// carries out the effects. All methods except Run are safe for concurrent use.
type Loop[E, F, S any] struct {
	machine  Machine[E, F, S]
	now      func() loop.Time
	run      func(context.Context, []F) error
	name     func(E) string
	state    atomic.Pointer[S]
	slowest  slowest
	bulkRoom *semaphore.Weighted // see EnqueueBulk
	outside  atomic.Int64        // events that wait for bulkRoom

	mu      sync.Mutex
	queue   []E
	limit   int
	bulk    int64 // how many of the queued events hold room in bulkRoom
	stopped bool
	pushed  uint64        // events queued so far
	stepped uint64        // events passed to the machine so far
	done    uint64        // events before the oldest one that is unfinished, or whose effects haven't been carried out
	settled chan struct{} // closed after the next round; nil unless somebody waits
	filled  chan struct{} // has a token while events are queued
	emptied chan struct{} // closed once the queue has been emptied; nil unless somebody waits
}

// Limits of one round of the loop. The first one reached ends the round, so that effects aren't delayed for long.
const (
	defaultQueue = 10_000
	maxRound     = 512
	maxRoundTime = 10 * time.Millisecond
)

// maxBulk is how many events from EnqueueBulk can be queued at a time. A call can pass through the queue several times, and each
// time it waits for up to twice as many events. Half a round keeps that to a few milliseconds, and still fills the rounds of a busy loop.
const maxBulk = maxRound / 2

// NewLoop returns a loop that hasn't started. run carries out effects, and name returns an event's name for metrics.
func NewLoop[E, F, S any](m Machine[E, F, S], now func() loop.Time, run func(context.Context, []F) error,
	name func(E) string,
) *Loop[E, F, S] {
	l := &Loop[E, F, S]{
		machine: m, now: now, run: run, name: name, limit: defaultQueue,
		filled: make(chan struct{}, 1), bulkRoom: semaphore.NewWeighted(maxBulk),
	}
	l.state.Store(m.State())
	return l
}

// State returns the published state. It is at least as new as the state that produced any effect the caller has seen.
func (l *Loop[E, F, S]) State() *S { return l.state.Load() }

// Slowest returns the slowest step of the last minutes, or the zero Step if there was none.
func (l *Loop[E, F, S]) Slowest() Step { return l.slowest.get(time.Now()) }

// Len returns the number of queued events, including those that wait in EnqueueBulk.
func (l *Loop[E, F, S]) Len() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue) + int(l.outside.Load())
}

// Post queues an event without waiting. Use it for results of effects and for events that can't flood the queue. After
// the loop has stopped, events are dropped.
func (l *Loop[E, F, S]) Post(event E) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.push(event)
}

// Enqueue queues an event. If the queue is full, it waits. It must not be called while carrying out effects: that would
// deadlock. It returns ErrStopped or ctx's error.
func (l *Loop[E, F, S]) Enqueue(ctx context.Context, event E) error {
	for {
		l.mu.Lock()
		if l.stopped {
			l.mu.Unlock()
			return ErrStopped
		}
		if len(l.queue) < l.limit {
			l.push(event)
			l.mu.Unlock()
			return nil
		}
		emptied := await(&l.emptied)
		l.mu.Unlock()
		select {
		case <-emptied:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// EnqueueBulk is like Enqueue, for events that can arrive by the thousand. Only a few of them are queued at a time, so other events
// don't wait long behind them. Callers that have to wait go in order.
func (l *Loop[E, F, S]) EnqueueBulk(ctx context.Context, event E) error {
	l.outside.Add(1)
	err := l.bulkRoom.Acquire(ctx, 1)
	l.outside.Add(-1)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped {
		l.bulkRoom.Release(1)
		return ErrStopped
	}
	l.bulk++
	l.push(event)
	return nil
}

// push adds an event to the queue. The caller holds the lock.
func (l *Loop[E, F, S]) push(event E) {
	if l.stopped {
		return
	}
	l.queue = append(l.queue, event)
	l.pushed++
	select {
	case l.filled <- struct{}{}:
	default:
	}
}

// Run drives the machine until ctx ends, which returns nil, or an effect fails. Call it only once.
func (l *Loop[E, F, S]) Run(ctx context.Context) error {
	defer l.stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.filled:
		}
		for events := l.take(); len(events) > 0; {
			done, err := l.round(ctx, events)
			if err != nil {
				return err
			}
			events = events[done:]
			if ctx.Err() != nil {
				return nil
			}
		}
	}
}

// round takes as many of the events as fit into one round and carries out their effects. It returns how many it took.
func (l *Loop[E, F, S]) round(ctx context.Context, events []E) (done int, err error) {
	began := time.Now()
	effects := make([]F, 0, 2*min(len(events), maxRound))
	for last := began; done < min(len(events), maxRound) && last.Sub(began) < maxRoundTime; done++ {
		effects = append(effects, l.machine.Step(l.now(), events[done])...)
		now := time.Now()
		took := now.Sub(last)
		if l.slowest.isSlow(now, took) {
			l.slowest.set(now, Step{Event: l.name(events[done]), Took: took})
		}
		last = now
	}
	l.state.Store(l.machine.State())
	if err := l.run(ctx, effects); err != nil {
		return done, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stepped += uint64(done)
	l.done = l.stepped
	if m, ok := l.machine.(Lagging); ok {
		l.done -= m.Behind()
	}
	announce(&l.settled)
	return done, nil
}

// Settle waits until all events that are queued now have been processed and their effects carried out. A Lagging machine must also
// have finished them. It returns ErrStopped or ctx's error. It must not be called while carrying out effects.
func (l *Loop[E, F, S]) Settle(ctx context.Context) error {
	l.mu.Lock()
	until := l.pushed
	for l.done < until {
		if l.stopped {
			l.mu.Unlock()
			return ErrStopped
		}
		settled, emptied := await(&l.settled), await(&l.emptied)
		l.mu.Unlock()
		select {
		case <-settled:
		case <-emptied: // also when the loop stops
		case <-ctx.Done():
			return ctx.Err()
		}
		l.mu.Lock()
	}
	l.mu.Unlock()
	return nil
}

// take returns all queued events and empties the queue.
func (l *Loop[E, F, S]) take() []E {
	l.mu.Lock()
	defer l.mu.Unlock()
	events := l.queue
	l.queue = nil
	l.wake()
	return events
}

// wake wakes everyone who waits for space in the queue. The caller holds the lock.
func (l *Loop[E, F, S]) wake() {
	l.bulkRoom.Release(l.bulk)
	l.bulk = 0
	announce(&l.emptied)
}

// await returns a channel that announce closes. The callers of both hold the lock.
func await(signal *chan struct{}) <-chan struct{} {
	if *signal == nil {
		*signal = make(chan struct{})
	}
	return *signal
}

func announce(signal *chan struct{}) {
	if *signal != nil {
		close(*signal)
		*signal = nil
	}
}

func (l *Loop[E, F, S]) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped, l.queue = true, nil
	l.wake()
}
