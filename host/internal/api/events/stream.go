// Package events answers the operator's SUBSCRIBE: a snapshot, and then an event for each change in a feed. A subscriber's
// events are authorized and encoded only as far ahead as its outbox allows. The rest waits in the feed, which all share.
//
// It imports host/internal/auth, host/internal/api/endpoint and feed, and internal/turn.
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
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	operator "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
)

const (
	// heartbeatInterval is Mesos's.
	heartbeatInterval = 15 * time.Second
	// pageSize is how many changes are authorized at a time.
	pageSize = 250
)

// Pending creates the events for a change that a subscriber may see.
type Pending struct {
	// Size is roughly their length in protobuf.
	Size   int
	Events func() []*operator.Event
}

// Source is a daemon's state S and its changes C, as one subscriber may see them.
type Source[S any, C feed.Change] struct {
	Feed *feed.Feed[S, C]
	// Snapshot returns the field get_state. failed reports whether parts of it were missing when it was written.
	Snapshot func(ctx context.Context, state *S) (part endpoint.Part, failed func() error, err error)
	// AfterSnapshot is called when the snapshot has been sent or has failed. It may be nil.
	AfterSnapshot func()
	// Room limits the snapshot's large objects. It may be nil. Serve calls Leave.
	Room *endpoint.Room
	// Select asks the authorizer which of the changes are visible now. The result must not keep the state in memory.
	Select func(ctx context.Context, state *S, changes []C) ([]Pending, error)
}

// stream is the response to one subscriber.
type stream[S any, C feed.Change] struct {
	Source[S, C]
	all     *Subscribers
	who     auth.Principal
	w       http.ResponseWriter
	control *http.ResponseController
	media   endpoint.Media
	out     *outbox
}

// Serve answers a SUBSCRIBE until the client leaves or falls behind, or until the feed ends.
func (src Source[S, C]) Serve(w http.ResponseWriter, r *http.Request, who auth.Principal, media endpoint.Media, all *Subscribers) error {
	ctx, leave, err := all.join(r.Context(), who)
	if err != nil {
		return err
	}
	defer leave()
	snapshotSent, err := all.reading.Admit(ctx, who)
	if err != nil {
		return err
	}
	defer snapshotSent()
	defer src.Room.Leave()
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	sub, state, err := src.Feed.SubscribeAs(ctx, who.Name)
	if err != nil {
		return noEvents(err)
	}
	defer sub.Close()
	ctx = sub.Context()
	s := stream[S, C]{Source: src, all: all, who: who, w: w, control: http.NewResponseController(w), media: media}
	s.out = &outbox{room: all.unsent, who: who, ready: make(chan struct{}, 1)}
	defer endpoint.InterruptWrites(ctx, s.control, feed.ErrSlow)()
	defer all.logEnd(ctx, who, r.RemoteAddr)
	defer s.start(ctx, sub)()
	if err := s.begin(ctx, state, end); err != nil {
		return err
	}
	snapshotSent()
	src.Room.Leave()
	for {
		select {
		case <-ctx.Done():
			return nil // a stream has no way to report errors: the client subscribes again
		case <-s.out.ready:
			if err := s.out.empty(s.flush); err != nil {
				end(err)
			}
		}
	}
}

func noEvents(why error) error {
	return endpoint.Unavailable(time.Second, "There are no events now: %v", why)
}

// begin sends SUBSCRIBED. It calls end if the state becomes too old meanwhile.
func (s *stream[S, C]) begin(ctx context.Context, state *S, end context.CancelCauseFunc) error {
	held, release, err := s.Feed.Hold(ctx, s.who.Name)
	if err != nil {
		return noEvents(err)
	}
	defer release()
	defer context.AfterFunc(held, func() { end(context.Cause(held)) })()
	if s.AfterSnapshot != nil {
		defer s.AfterSnapshot()
	}
	part, failed, err := s.Snapshot(ctx, state)
	if err != nil {
		return endpoint.AccessError(err)
	}
	s.w.Header().Set("Connection", "close")
	return endpoint.AccessError(endpoint.LargeRecord(s.w, s.media, &operator.Event{Type: operator.Event_SUBSCRIBED.Enum()}, endpoint.Part{
		Name: "subscribed", Parts: []endpoint.Part{part},
		Doubles: []endpoint.Double{{Name: "heartbeat_interval_seconds", Value: heartbeatInterval.Seconds()}},
	}, failed))
}

// start fills the outbox on another goroutine, and closes the subscription if that fails. stop waits for the goroutine and drops
// what is left. It passes on a panic, which then ends only this response.
func (s *stream[S, C]) start(ctx context.Context, sub *feed.Subscription[S, C]) (stop func()) {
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
		err := <-ended
		_ = s.out.empty(func([]byte) error { return nil })
		if err != nil {
			panic(err)
		}
	}
}

// follow sends changes and heartbeats. While the authorizer is down, changes wait.
func (s *stream[S, C]) follow(ctx context.Context, sub *feed.Subscription[S, C]) error {
	heartbeat := Pending{Events: func() []*operator.Event { return []*operator.Event{{Type: operator.Event_HEARTBEAT.Enum()}} }}
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	var changes []C
	err := s.create(ctx, heartbeat)
	for err == nil {
		ready, retry := sub.Ready(), (<-chan time.Time)(nil)
		if changes != nil {
			ready, retry = nil, time.After(auth.RetryAfter)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			err = s.create(ctx, heartbeat)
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

// send sends the events for changes. It returns the changes if the authorizer couldn't decide about them, or else nil.
func (s *stream[S, C]) send(ctx context.Context, changes []C) ([]C, error) {
	var visible []Pending
	err := s.all.inTurn(ctx, s.who, func() (err error) {
		state := s.Feed.State()
		if state == nil || ctx.Err() != nil {
			return feed.ErrEnded
		}
		visible, err = s.Select(ctx, state, changes)
		return err
	})
	if down := (*auth.UnavailableError)(nil); errors.As(err, &down) {
		return changes, nil
	}
	for i := 0; i < len(visible) && err == nil; i++ {
		err = s.create(ctx, visible[i])
	}
	return nil, err
}

// create puts events into the outbox. It encodes all of them before it waits for the client, because a decoded event can take a hundred
// times as much memory.
func (s *stream[S, C]) create(ctx context.Context, p Pending) error {
	release, err := s.all.room(ctx, s.who, p.Size)
	if err != nil {
		return err
	}
	defer release()
	var records [][]byte
	err = s.all.inTurn(ctx, s.who, func() error {
		for _, e := range p.Events() {
			body, err := endpoint.Encode(s.media, e)
			if err != nil {
				return err
			}
			records = append(records, recordio.Append(nil, body))
		}
		return nil
	})
	for i := 0; i < len(records) && err == nil; i++ {
		err = s.out.put(ctx, records[i])
	}
	return err
}

// flush sends a record in an HTTP chunk of its own, because some clients take chunks for records.
func (s *stream[S, C]) flush(record []byte) error {
	_, err := s.w.Write(record)
	return errors.Join(err, s.control.Flush())
}
