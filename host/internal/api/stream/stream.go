// Package stream sends events to clients as RecordIO. A queue separates the sender, which must never block, from a client that may
// read slowly. The queue has no size limit of its own. Instead, unread events count against admission control's memory budget.
//
// It may import host/internal/api/endpoint, internal/server/admit and sdk/mesos.
package stream

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

const (
	// overhead is how many bytes a queued event takes besides its encoding.
	overhead = 112
	// pieceSize is roughly how many bytes a stream renders and writes at a time.
	pieceSize = 64 << 10
	// window is the number of unread bytes at which a client counts as falling behind.
	window = 1 << 20
)

// Stream is the event stream of one client. All methods are safe for concurrent use. Call Serve or Drain only once.
type Stream struct {
	// Costly makes the stream wait for admission control, as a read request would, before it renders JSON. Set it before Drain.
	Costly bool

	ticket *admit.Ticket
	wake   chan struct{}

	mu       sync.Mutex
	queue    []queued
	keys     map[uint64]bool // keys of the queued events
	bytes    int             // size of the queued events and those being written
	closed   bool
	err      error
	caughtUp chan struct{} // closed when bytes falls below window; nil unless somebody waits for that
}

// queued is an event in the queue. It's stored as protobuf, because a decoded event can take a hundred times as much memory.
type queued struct {
	kind    proto.Message // a nil pointer of the event's type
	encoded []byte
	key     uint64 // the key from SendOnce; 0 for other events
}

func (q queued) size() int { return overhead + cap(q.encoded) }

// Open returns an empty stream for the request that ctx belongs to.
func Open(ctx context.Context) *Stream {
	return &Stream{ticket: admit.From(ctx), wake: make(chan struct{}, 1)}
}

// Send queues an event and reports whether the stream accepted it. It never blocks. If the memory budget for requests
// is used up, admission control may shed the request, which ends the stream.
func (s *Stream) Send(m proto.Message) bool { return s.send(m, false, 0) }

// SendLosable is like Send, but drops the event if the client is behind and the admission gate's memory budget would be
// more than half used. That way, a flood of these events can't use up the budget and make the gate end the stream.
func (s *Stream) SendLosable(m proto.Message) bool { return s.send(m, true, 0) }

// SendOnce is like SendLosable, but also drops the event if one with the same key is still queued. Use it for events that
// are resent until the client answers. Otherwise, the repeats would pile up, and a slow client would never catch up.
func (s *Stream) SendOnce(m proto.Message, key uint64) bool { return s.send(m, true, key) }

func (s *Stream) send(m proto.Message, losable bool, key uint64) bool {
	encoded, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	q := queued{m.ProtoReflect().Type().Zero().Interface(), encoded, key}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.keys[key] || losable && s.bytes >= window && !s.ticket.Spare(int64(q.size())) {
		return false
	}
	defer s.notify()
	if err == nil {
		s.queue, s.bytes = append(s.queue, q), s.bytes+q.size()
		s.remember(key)
		err = s.ticket.Hold(int64(q.size()))
	}
	if err != nil {
		s.closed, s.queue, s.keys, s.err = true, nil, nil, err
	}
	return err == nil
}

func (s *Stream) remember(key uint64) {
	if key == 0 {
		return
	}
	if s.keys == nil {
		s.keys = map[uint64]bool{}
	}
	s.keys[key] = true
}

// Await blocks while the client is behind, and fails only if ctx ends. A producer of many events calls it before each page.
func (s *Stream) Await(ctx context.Context) error {
	s.mu.Lock()
	if s.bytes >= window && s.caughtUp == nil {
		s.caughtUp = make(chan struct{})
	}
	caughtUp := s.caughtUp
	s.mu.Unlock()
	if caughtUp != nil {
		select {
		case <-caughtUp:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// Close ends the stream after the queued events have been sent.
func (s *Stream) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.notify()
}

func (s *Stream) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Serve writes the header, and then calls Drain.
func (s *Stream) Serve(ctx context.Context, w http.ResponseWriter, media endpoint.Media) error {
	s.ticket.Pause()
	w.Header().Set("Content-Type", media.String())
	w.WriteHeader(http.StatusOK)
	control := http.NewResponseController(w)
	_ = control.SetWriteDeadline(time.Now().Add(maxStall)) // Flush reports a broken connection
	if err := control.Flush(); err != nil {
		s.abandon()
		return fmt.Errorf("start event stream: %w", err)
	}
	return s.Drain(ctx, w, media)
}

// Drain releases the request's concurrency slots in admission control, and writes the events. Some clients assume that an HTTP chunk
// is a record, so each event gets its own chunk. Drain returns nil when the stream has been closed and all events are sent.
// It returns an error if the request is shed, if the client disconnects or stalls, or if ctx is done.
func (s *Stream) Drain(ctx context.Context, w http.ResponseWriter, media endpoint.Media) error {
	s.ticket.Pause()
	out, stop := Watch(ctx, w)
	defer stop()
	defer s.abandon()
	conn := connOf(ctx)
	defer func() { conn.more = false }()
	for {
		piece, more, err := s.take()
		switch {
		case err != nil:
			return err
		case len(piece) > 0:
			if err := s.write(out, conn, media, piece); err != nil {
				return err
			}
		case !more:
			return nil
		default:
			select {
			case <-s.wake:
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
	}
}

func (s *Stream) take() (piece []queued, more bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for size := 0; n < len(s.queue) && size < pieceSize; n++ {
		size += s.queue[n].size()
		delete(s.keys, s.queue[n].key)
	}
	if piece, s.queue = s.queue[:n:n], s.queue[n:]; len(s.queue) == 0 {
		s.queue, s.keys = nil, nil
	}
	return piece, !s.closed, s.err
}

// write writes events. It keeps no buffers afterward, because many streams may sit idle for a long time.
func (s *Stream) write(w http.ResponseWriter, conn *Conn, media endpoint.Media, piece []queued) error {
	size := 0
	for _, q := range piece {
		size += q.size()
	}
	records, ends, err := s.render(media, piece, size)
	if clear(piece); err != nil {
		return err
	}
	grown := max(0, cap(records)-size) // JSON can be six times as long as protobuf
	defer s.written(size, grown)
	if grown > 0 {
		err = s.ticket.Hold(int64(grown))
	}
	control := http.NewResponseController(w)
	for i, from := 0, 0; i < len(ends) && err == nil; i++ {
		conn.more = i+1 < len(ends) && ends[i]-from < pieceSize
		if _, err = w.Write(records[from:ends[i]]); err == nil {
			err = control.Flush()
		}
		from = ends[i]
	}
	return err
}

// render encodes events as records, and returns the offset at which each record ends. size is the events' total size.
func (s *Stream) render(media endpoint.Media, piece []queued, size int) (records []byte, ends []int, err error) {
	if s.Costly && media != endpoint.Protobuf {
		defer s.ticket.Pause()
		if err := s.ticket.Resume(admit.Reads); err != nil {
			return nil, nil, err
		}
	}
	records, ends = make([]byte, 0, size), make([]int, len(piece))
	var text []byte
	for i, q := range piece {
		body := q.encoded
		if media != endpoint.Protobuf {
			m := q.kind.ProtoReflect().Type().New().Interface()
			if err := (proto.UnmarshalOptions{AllowPartial: true}).Unmarshal(body, m); err != nil {
				return nil, nil, fmt.Errorf("decode event: %w", err)
			}
			if text, err = endpoint.AppendEncoded(text[:0], media, m); err != nil {
				return nil, nil, err
			}
			body = text
		}
		records = recordio.Append(records, body)
		ends[i] = len(records)
	}
	return records, ends, nil
}

// written releases the memory that was charged to the request's ticket for the written events and their buffer.
func (s *Stream) written(size, buffer int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.ticket.Hold(-int64(size + buffer)) // the next write notices if the request was shed
	if s.bytes -= size; s.bytes < window && s.caughtUp != nil {
		close(s.caughtUp)
		s.caughtUp = nil
	}
}

func (s *Stream) abandon() {
	s.mu.Lock()
	s.closed, s.queue, s.keys = true, nil, nil
	left := s.bytes
	s.mu.Unlock()
	s.written(left, 0)
}
