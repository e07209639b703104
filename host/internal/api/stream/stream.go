// Package stream sends events to clients. A bounded queue separates the sender, which must never block, from a client
// that may read slowly or not at all. Events are sent as RecordIO.
//
// It may import host/internal/api/endpoint and sdk/mesos.
package stream

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

// Limit limits the events that wait for a client. Mesos has no such limit, so a client that stops reading makes its
// master run out of memory.
type Limit struct {
	// Records is the maximum number of events.
	Records int
	// Bytes is the maximum size of the events in memory, as estimated by pack.
	Bytes int
}

// overhead is roughly how much more memory an event takes than its binary encoding: most are short, with many fields.
const overhead = 600

// Once a pool holds more than packAt bytes, new events are stored encoded. Each then takes packedOverhead plus its encoding. Keep packAt
// small, because sizeOf badly underestimates a decoded event that has many empty parts.
const packAt, packedOverhead = 256 << 10, 80

// maxBuffer is the maximum size of the buffers that a stream keeps between events, in bytes.
const maxBuffer = 64 << 10

// freeBuffers is how many bytes of buffers a stream can use without counting them toward its pool.
const freeBuffers = 4 << 10

func sizeOf(m proto.Message) int { return overhead + proto.Size(m) }

// DefaultLimit returns a limit with room for a few minutes of a busy framework's events.
func DefaultLimit() Limit { return Limit{Records: 64 << 10, Bytes: 16 << 20} }

// closeTimeout is how long a client may take to read the remaining events of a closed stream.
const closeTimeout = 30 * time.Second

// ErrSlow is the error of a stream whose client reads too slowly.
var ErrSlow = errors.New("the client reads too slowly")

// Stream is the event stream of one client. All methods are safe for concurrent use. Serve must be called only once.
type Stream struct {
	limit Limit
	pool  *Pool
	wake  chan struct{}

	mu       sync.Mutex
	queue    []queued
	bytes    int // of the events in queue and of those being written
	closed   bool
	err      error
	deadline func(time.Time) // sets the deadline for writes
}

// queued is an event that waits.
type queued struct {
	message proto.Message // only for its type, if encoded is set
	encoded []byte
	size    int
}

// pack prepares an event for the queue. If the pool's clients have fallen behind, it encodes the event, which saves a lot of memory.
func (s *Stream) pack(m proto.Message) queued {
	s.mu.Lock()
	behind := !s.closed && s.pool.used() > packAt
	s.mu.Unlock()
	if behind {
		if encoded, err := proto.Marshal(m); err == nil { // otherwise, Serve reports the error
			return queued{m.ProtoReflect().Type().Zero().Interface(), encoded, packedOverhead + len(encoded)}
		}
	}
	return queued{message: m, size: sizeOf(m)}
}

// appendTo appends the event in the given format.
func (q queued) appendTo(b []byte, media endpoint.Media) ([]byte, error) {
	m := q.message
	if q.encoded != nil {
		if media == endpoint.Protobuf {
			return append(b, q.encoded...), nil
		}
		m = m.ProtoReflect().Type().New().Interface()
		if err := proto.Unmarshal(q.encoded, m); err != nil {
			return nil, fmt.Errorf("decode event: %w", err)
		}
	}
	return endpoint.AppendEncoded(b, media, m)
}

// New returns an empty stream, which shares pool with other streams.
func New(limit Limit, pool *Pool) *Stream {
	return &Stream{limit: limit, pool: pool, wake: make(chan struct{}, 1), deadline: func(time.Time) {}}
}

// Send queues an event and reports whether the stream accepted it. It never blocks. If the queue is full, Send drops
// the stream; a closed stream accepts no events. The event must not change afterwards.
func (s *Stream) Send(m proto.Message) bool {
	q := s.pack(m)
	size := q.size
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	if len(s.queue) >= s.limit.Records || s.bytes+size > s.limit.Bytes || !s.pool.take(size, s.bytes) {
		s.drop(ErrSlow)
		return false
	}
	s.add(q)
	return true
}

// SendLosable is like Send, for events that may get lost. They only fill half of the queue: beyond that, SendLosable drops
// the event and not the stream. So whoever causes such events can't end it.
func (s *Stream) SendLosable(m proto.Message) bool {
	q := s.pack(m)
	size := q.size
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.queue) >= s.limit.Records/2 || s.bytes+size > s.limit.Bytes/2 || !s.pool.takeFromHalf(size) {
		return false
	}
	s.add(q)
	return true
}

// add appends an event to the queue. The caller must hold s.mu.
func (s *Stream) add(q queued) {
	s.queue = append(s.queue, q)
	s.bytes += q.size
	s.notify()
}

// Close ends the stream after the queued events have been sent. The client has a limited time to read them.
func (s *Stream) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.deadline(time.Now().Add(closeTimeout))
	s.notify()
}

// drop ends the stream at once and discards the queued events. The caller must hold s.mu.
func (s *Stream) drop(err error) {
	if s.err == nil {
		s.err = err
	}
	s.pool.giveBack(s.bytes)
	s.closed, s.queue, s.bytes = true, nil, 0
	s.deadline(past)
	s.notify()
}

// abandon discards the remaining events when Serve returns.
func (s *Stream) abandon() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.pool.giveBack(s.bytes)
	s.closed, s.queue, s.bytes = true, nil, 0
}

func (s *Stream) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Serve writes the header and then the events. Each event is one record in an HTTP chunk of its own, because some
// clients take chunks for records. Serve returns nil when the stream has been closed and all events are sent. It
// returns an error if the stream is dropped, if the client disconnects, or if ctx is done.
func (s *Stream) Serve(ctx context.Context, w http.ResponseWriter, media endpoint.Media) error {
	control := http.NewResponseController(w)
	s.setDeadline(func(t time.Time) { _ = control.SetWriteDeadline(t) })
	defer s.abandon()
	w.Header().Set("Content-Type", media.String())
	w.WriteHeader(http.StatusOK)
	if err := control.Flush(); err != nil {
		return fmt.Errorf("start event stream: %w", err)
	}
	conn := connOf(ctx)
	defer func() { conn.more = false }()
	for {
		batch, more, err := s.take()
		if err == nil {
			err = s.writeAll(w, conn, media, batch)
		}
		if err != nil {
			return err
		}
		if len(batch) > 0 {
			continue
		}
		if !more {
			_ = control.SetWriteDeadline(time.Time{}) // the connection may serve other requests
			return nil
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// writeAll writes events. It keeps no buffers afterwards, because there can be many streams that stay idle for a long time.
func (s *Stream) writeAll(w http.ResponseWriter, conn *Conn, media endpoint.Media, batch []queued) (err error) {
	var body, record []byte
	control, counted := http.NewResponseController(w), freeBuffers
	defer func() { s.pool.giveBack(counted - freeBuffers) }()
	for i, m := range batch {
		if body, err = m.appendTo(body[:0], media); err != nil {
			return err
		}
		record = recordio.Append(record[:0], body)
		// Charge the buffers to the pool, because the client may never read them. Cap the charge so that a single long event still gets through.
		if size := min(cap(body)+2*cap(record)+cap(conn.held), 4*maxBuffer); size > counted {
			if !s.pool.takeBuffer(size - counted) {
				return ErrSlow
			}
			counted = size
		}
		conn.more = i+1 < len(batch) && len(record) < maxBuffer
		// Keep only one copy of a long event while waiting for the client.
		out, size := record, m.size
		batch[i] = queued{}
		if cap(record) > maxBuffer {
			body, record = nil, nil
		}
		if err := s.write(w, control, out); err != nil {
			return err
		}
		s.written(size)
	}
	return nil
}

func (s *Stream) write(w http.ResponseWriter, control *http.ResponseController, record []byte) error {
	_, err := w.Write(record)
	if err == nil {
		err = control.Flush()
	}
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return s.err
	}
	return fmt.Errorf("write event: %w", err)
}

// past is a deadline that interrupts a blocked write.
var past = time.Unix(1, 0)

func (s *Stream) setDeadline(f func(time.Time)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = f
	switch {
	case s.err != nil:
		f(past)
	case s.closed:
		f(time.Now().Add(closeTimeout))
	}
}

// take returns the queued events, and whether there may be more.
func (s *Stream) take() (batch []queued, more bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	batch, s.queue = s.queue, nil
	return batch, !s.closed, s.err
}

// written releases the space of an event that has been written.
func (s *Stream) written(size int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.bytes -= size
		s.pool.giveBack(size)
	}
}
