// Package events answers the operator's SUBSCRIBE: a snapshot, and then an event for each change in a feed. A subscriber
// has no queue. Its events are authorized and encoded when it's ready for them.
//
// It imports host/access, and host/api/endpoint and feed.
package events

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/api/feed"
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
	// Room limits the snapshot's large objects. It may be nil. Serve calls Leave.
	Room *endpoint.Room
	// Select asks the authorizer which of the changes are visible now. The result must not keep the state in memory.
	Select func(ctx context.Context, state *S, changes []C) ([]Pending, error)
}

// stream is the response to one subscriber.
type stream[S any, C feed.Change] struct {
	Source[S, C]
	all     *Subscribers
	who     access.Principal
	w       http.ResponseWriter
	control *http.ResponseController
	media   endpoint.Media
}

// Serve answers a SUBSCRIBE until the client leaves or falls behind, or until the feed ends.
func (src Source[S, C]) Serve(w http.ResponseWriter, r *http.Request, who access.Principal, media endpoint.Media, all *Subscribers) error {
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
	sub, state, err := src.Feed.SubscribeAs(ctx, who.Name)
	if err != nil {
		return endpoint.Unavailable(time.Second, "There are no events now: %v", err)
	}
	defer sub.Close()
	ctx = sub.Context()
	s := stream[S, C]{Source: src, all: all, who: who, w: w, control: http.NewResponseController(w), media: media}
	defer endpoint.InterruptWrites(ctx, s.control, feed.ErrSlow)()
	defer all.logEnd(ctx, who, r.RemoteAddr)
	if err := s.begin(ctx, state); err != nil {
		return endpoint.AccessError(err)
	}
	snapshotSent()
	src.Room.Leave()
	_ = s.follow(ctx, sub) // a stream has no way to report errors: the client subscribes again
	return nil
}

// begin sends SUBSCRIBED.
func (s *stream[S, C]) begin(ctx context.Context, state *S) error {
	part, failed, err := s.Snapshot(ctx, state)
	if err != nil {
		return err
	}
	s.w.Header().Set("Connection", "close")
	return endpoint.LargeRecord(s.w, s.media, &operator.Event{Type: operator.Event_SUBSCRIBED.Enum()}, endpoint.Part{
		Name: "subscribed", Parts: []endpoint.Part{part},
		Doubles: []endpoint.Double{{Name: "heartbeat_interval_seconds", Value: heartbeatInterval.Seconds()}},
	}, failed)
}

// follow sends changes and heartbeats. While the authorizer is down, changes wait.
func (s *stream[S, C]) follow(ctx context.Context, sub *feed.Subscription[S, C]) error {
	heartbeat := &operator.Event{Type: operator.Event_HEARTBEAT.Enum()}
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	var changes []C
	err := s.write(heartbeat)
	for err == nil {
		ready, retry := sub.Ready(), (<-chan time.Time)(nil)
		if changes != nil {
			ready, retry = nil, time.After(access.RetryAfter)
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			err = s.write(heartbeat)
		case <-ready:
			_, changes, err = sub.Take()
		case <-retry:
		}
		if err == nil {
			changes, err = s.send(ctx, changes)
		}
	}
	return err
}

// send sends the events for changes. It returns the changes that the authorizer couldn't decide about, or nil.
func (s *stream[S, C]) send(ctx context.Context, changes []C) ([]C, error) {
	for page := range slices.Chunk(changes, pageSize) {
		state := s.Feed.State()
		if state == nil || ctx.Err() != nil {
			return nil, feed.ErrEnded
		}
		visible, err := s.Select(ctx, state, page)
		if down := (*access.UnavailableError)(nil); errors.As(err, &down) {
			return changes, nil
		}
		for i := 0; i < len(visible) && err == nil; i++ {
			err = s.create(ctx, visible[i])
		}
		if err != nil {
			return nil, err
		}
		changes = changes[len(page):]
	}
	return nil, nil
}

func (s *stream[S, C]) create(ctx context.Context, p Pending) error {
	release, err := s.all.room(ctx, s.who, p.Size)
	if err != nil {
		return err
	}
	defer release()
	return s.write(p.Events()...)
}

// write sends each event in an HTTP chunk of its own, because some clients take chunks for records.
func (s *stream[S, C]) write(all ...*operator.Event) error {
	for _, e := range all {
		body, err := endpoint.Encode(s.media, e)
		if err != nil {
			return err
		}
		_, err = s.w.Write(recordio.Append(nil, body))
		if err = errors.Join(err, s.control.Flush()); err != nil {
			return err
		}
	}
	return nil
}
