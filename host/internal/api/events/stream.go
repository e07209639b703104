// Package events answers the operator's SUBSCRIBE call. It sends a snapshot, and then an event for each change in a feed. Events are
// queued, so the subscription keeps up with the feed even if the client is slow. The queue counts toward the request's memory use.
//
// It imports host/internal/auth, host/internal/api/endpoint, feed and stream, and internal/server/admit.
package events

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// heartbeatInterval is the same as in Mesos.
	heartbeatInterval = 15 * time.Second
	// pageSize is how many changes are authorized at a time.
	pageSize = 250
)

// Pending is a change that a subscriber is allowed to see. Its events are created on demand.
type Pending struct {
	Events func() []*operator.Event
}

// Source provides one subscriber's view of a daemon. S is the type of the daemon's state, and C is the type of a change.
type Source[S any, C feed.Change] struct {
	Feed *feed.Feed[S, C]
	// Snapshot returns the get_state field, which is built while it's written. After the write, call failed to check that it was complete.
	Snapshot func(ctx context.Context, state *S) (part endpoint.Part, failed func() error, err error)
	// Select asks the authorizer which of the changes are visible now. The result must not keep the state in memory.
	Select func(ctx context.Context, state *S, changes []C) ([]Pending, error)
}

// follower turns changes into the events of one subscriber.
type follower[S any, C feed.Change] struct {
	Source[S, C]
	gate *admit.Gate
	who  auth.Principal
	out  *stream.Stream
}

// Serve answers a SUBSCRIBE call. It runs until the client leaves or stalls, the gate drops the request, or the feed ends.
func (src Source[S, C]) Serve(w http.ResponseWriter, r *http.Request, who auth.Principal, media endpoint.Media, all *Subscribers) error {
	ctx, leave := all.join(r.Context(), who)
	defer leave()
	if err := endpoint.Enter(ctx, admit.Reads); err != nil {
		return err
	}
	sub, state, err := src.Feed.Subscribe(ctx)
	if err != nil {
		return endpoint.Unavailable(time.Second, "There are no events now: %v", err)
	}
	ctx = sub.Context()
	defer func() { all.logEnd(context.Cause(ctx), who, r.RemoteAddr) }()
	s := follower[S, C]{Source: src, gate: all.gate, who: who, out: stream.Open(ctx)}
	s.out.Costly = true
	defer s.start(ctx, sub)()
	if err := s.begin(ctx, w, media, state); err != nil {
		return err
	}
	_ = s.out.Drain(ctx, w, media) // a stream has no way to report errors: the client subscribes again
	return nil
}

// begin sends the SUBSCRIBED event, which holds the snapshot. It writes only as fast as the client reads.
func (s *follower[S, C]) begin(ctx context.Context, w http.ResponseWriter, media endpoint.Media, state *S) error {
	defer s.Feed.Keep(ctx, s.who.Name)()
	part, failed, err := s.Snapshot(ctx, state)
	if err != nil {
		return endpoint.AccessError(err)
	}
	w, stop := stream.Watch(ctx, w)
	defer stop()
	w.Header().Set("Connection", "close")
	return endpoint.AccessError(endpoint.LargeRecord(w, media, &operator.Event{Type: operator.Event_SUBSCRIBED.Enum()}, endpoint.Part{
		Name: "subscribed", Parts: []endpoint.Part{part},
		Doubles: []endpoint.Double{{Name: "heartbeat_interval_seconds", Value: heartbeatInterval.Seconds()}},
	}, failed))
}

// start fills the stream on another goroutine, and closes the subscription on failure. The returned function waits for
// the goroutine and re-raises any panic from it. That way, a panic ends only this response.
func (s *follower[S, C]) start(ctx context.Context, sub *feed.Subscription[S, C]) (stop func()) {
	ended := make(chan error, 1)
	go func() {
		defer close(ended)
		defer sub.Close()
		defer func() {
			if x := recover(); x != nil {
				ended <- fmt.Errorf("create events: %v\n%s", x, debug.Stack())
			}
		}()
		_ = s.follow(ctx, sub)
	}()
	return func() {
		sub.Close()
		if err := <-ended; err != nil {
			panic(err)
		}
	}
}

// follow sends changes and heartbeats. While the authorizer is down, it holds back the changes and retries.
func (s *follower[S, C]) follow(ctx context.Context, sub *feed.Subscription[S, C]) error {
	heartbeat := &operator.Event{Type: operator.Event_HEARTBEAT.Enum()}
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	var changes []C
	var err error
	s.out.Send(heartbeat)
	for err == nil {
		ready, retry := sub.Ready(), (<-chan time.Time)(nil)
		if changes != nil {
			ready, retry = nil, time.After(auth.RetryAfter)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			s.out.Send(heartbeat)
		case <-ready:
			_, changes, err = sub.Take(pageSize)
		case <-retry:
		}
		if err == nil && changes != nil {
			changes, err = s.send(ctx, changes)
		}
	}
	return err
}

// send sends the events for the given changes. If the authorizer is down, it returns the changes so that the caller can retry.
func (s *follower[S, C]) send(ctx context.Context, changes []C) ([]C, error) {
	seat, err := s.gate.Await(ctx, admit.Reads, s.who.Name, 0) // Drain frees the request's concurrency slot, so get one per batch
	if err != nil {
		return nil, err
	}
	defer seat.Done()
	state := s.Feed.State()
	if state == nil {
		return nil, feed.ErrEnded
	}
	visible, err := s.Select(ctx, state, changes)
	if down := (*auth.UnavailableError)(nil); errors.As(err, &down) {
		return changes, nil
	}
	for i := 0; i < len(visible) && err == nil; i++ {
		for _, e := range visible[i].Events() {
			s.out.Send(e)
		}
		err = context.Cause(ctx)
	}
	return nil, err
}
