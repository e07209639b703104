// Package feed passes the changes of a state machine to subscribers. They share one list of changes, so the memory that
// it takes doesn't depend on how many there are. The publisher never waits: it drops subscribers who fall behind.
//
// Of ours, it imports only internal/server/admit.
package feed

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"
)

// MaxBehind is how far a subscriber may fall behind, in bytes of changes.
const MaxBehind = 64 << 20

// grace is how long a subscriber always has to read a change. A tenant can cause more than MaxBehind at once, for example by
// removing a large framework, and that must not end the subscriptions of others.
const grace = time.Second

// Reasons why a subscription ends.
var (
	ErrSlow  = errors.New("the subscriber reads too slowly")
	ErrEnded = errors.New("the state machine isn't running")
)

// Change is an immutable description of a change.
type Change interface {
	// Size returns roughly how many bytes stay in memory because of the change.
	Size() int
	// Owner returns the principal whose object has changed, or "".
	Owner() string
}

// Feed has the latest state S of a machine, and the changes C that subscribers haven't taken yet. The zero value is
// ready for use. It is safe for concurrent use.
type Feed[S any, C Change] struct {
	mu          sync.Mutex
	state       *S        // nil until the first Publish, and after End
	last        *batch[C] // still empty
	subscribers map[*Subscription[S, C]]struct{}
	readers     map[string][]*reader // by principal, oldest first
}

// batch has the changes of one Publish. Only subscribers refer to older batches.
type batch[C any] struct {
	offset    int64 // the size of all earlier changes
	count     int64 // their number
	published time.Time
	changes   []C
	next      *batch[C]
}

// Publish sets the state, and adds the changes that have led to it.
func (f *Feed[S, C]) Publish(state *S, changes []C) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = state
	if len(changes) == 0 || len(f.subscribers)+len(f.readers) == 0 {
		return
	}
	var size int64
	for _, c := range changes {
		size += int64(c.Size())
	}
	if f.charge(changes, size); len(f.subscribers) == 0 {
		return
	}
	next := &batch[C]{offset: f.last.offset + size, count: f.last.count + int64(len(changes))}
	f.last.published, f.last.changes, f.last.next = time.Now(), changes, next
	f.last = next
	for s := range f.subscribers {
		s.endIfSlow()
		s.wake()
	}
}

// State returns the latest state, or nil after End.
func (f *Feed[S, C]) State() *S {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

// End ends all subscriptions. There can be new ones after the next Publish.
func (f *Feed[S, C]) End() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state = nil
	for s := range f.subscribers {
		s.end(ErrEnded)
	}
}

// Subscription is one reader's position in a Feed.
type Subscription[S any, C Change] struct {
	feed   *Feed[S, C]
	at     *batch[C] // the next one to take
	begun  span[C]   // what Take has left of the batches before that; only Take uses it
	ready  chan struct{}
	warned bool            // a timer will call endIfSlow
	ctx    context.Context //nolint:containedctx // ends with the subscription
	cancel context.CancelCauseFunc
}

// Subscribe returns the current state, and a subscription to all later changes, which lasts until Close or the end of
// ctx. The error is ErrEnded.
func (f *Feed[S, C]) Subscribe(ctx context.Context) (*Subscription[S, C], *S, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.state == nil {
		return nil, nil, ErrEnded
	}
	if f.last == nil {
		f.last, f.subscribers = &batch[C]{}, map[*Subscription[S, C]]struct{}{}
	}
	s := &Subscription[S, C]{feed: f, at: f.last, ready: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	f.subscribers[s] = struct{}{}
	context.AfterFunc(s.ctx, s.Close)
	return s, f.state, nil
}

// Ready returns a channel that has a value when there may be changes, or when the subscription has ended.
func (s *Subscription[S, C]) Ready() <-chan struct{} { return s.ready }

// Context returns a context that ends with the subscription. Its cause says why.
func (s *Subscription[S, C]) Context() context.Context { return s.ctx }

// All makes Take return all changes.
const All = math.MaxInt

// Take returns the latest state and the next changes; most limits their number. It doesn't wait. The error says why the subscription has
// ended. Only one goroutine may call it at a time.
//
// Changes that don't fit stay in the shared list for the next calls. They no longer count as behind, so a reader has time to work through a burst.
func (s *Subscription[S, C]) Take(most int) (*S, []C, error) {
	resumed := s.begun.from != s.begun.to
	s.feed.mu.Lock()
	state, err := s.feed.state, context.Cause(s.ctx)
	if err == nil && !resumed {
		s.begun = span[C]{from: s.at, to: s.feed.last}
		s.at = s.feed.last
	}
	s.feed.mu.Unlock()
	if err != nil {
		return nil, nil, err
	}
	changes := s.begun.cut(most)
	if resumed || s.begun.from != s.begun.to {
		s.wake()
	}
	return state, changes, nil
}

// span is a part of the list of changes. It ends before the batch to.
type span[C any] struct {
	from, to *batch[C]
	skip     int // changes of the first batch
}

// cut removes and returns the first changes; most limits their number.
func (s *span[C]) cut(most int) (changes []C) {
	for s.from != s.to && len(changes) < most {
		next := s.from.changes[s.skip:]
		n := min(len(next), most-len(changes))
		changes, s.skip = append(changes, next[:n]...), s.skip+n
		if n == len(next) {
			s.from, s.skip = s.from.next, 0
		}
	}
	if s.from == s.to {
		*s = span[C]{} // a batch keeps all later ones in memory
	}
	return changes
}

// Behind returns the size and the number of the changes that Take hasn't begun to return.
func (s *Subscription[S, C]) Behind() (bytes, changes int64) {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	if s.at == nil {
		return 0, 0
	}
	return s.feed.last.offset - s.at.offset, s.feed.last.count - s.at.count
}

// Close ends the subscription. It is idempotent.
func (s *Subscription[S, C]) Close() {
	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	s.end(context.Canceled)
}

// endIfSlow ends a subscription that is too far behind, now or when its grace is over. The caller holds the feed's lock.
func (s *Subscription[S, C]) endIfSlow() {
	if s.at == nil || s.feed.last.offset-s.at.offset <= MaxBehind {
		return
	}
	switch left := grace - time.Since(s.at.published); {
	case left <= 0:
		s.end(ErrSlow)
	case !s.warned:
		s.warned = true
		time.AfterFunc(left, func() {
			s.feed.mu.Lock()
			defer s.feed.mu.Unlock()
			s.warned = false
			s.endIfSlow()
		})
	}
}

// end ends the subscription. The caller holds the feed's lock.
func (s *Subscription[S, C]) end(why error) {
	delete(s.feed.subscribers, s)
	s.at = nil
	s.cancel(why)
	s.wake()
}

func (s *Subscription[S, C]) wake() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}
