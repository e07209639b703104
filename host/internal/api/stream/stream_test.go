package stream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func event(message string) *scheduler.Event {
	return &scheduler.Event{Type: scheduler.Event_ERROR.Enum(), Error: &scheduler.Event_Error{Message: &message}}
}

func TestEventsArriveInOrder(t *testing.T) {
	t.Parallel()
	s := New(Limit{Records: 10_000, Bytes: 10 << 20}, NewPool(10<<20))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := s.Serve(r.Context(), w, endpoint.Protobuf); err != nil {
			t.Error(err)
		}
	}))
	defer server.Close()
	go func() {
		for i := range 5000 {
			if !s.Send(event(string(rune('a' + i%26)))) {
				t.Error("an event was refused")
			}
		}
		s.Close()
	}()
	resp, err := http.Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	records := recordio.NewReader(resp.Body, 1<<20)
	for i := range 5000 {
		record, err := records.Next()
		if err != nil {
			t.Fatal(err)
		}
		got := &scheduler.Event{}
		if err := proto.Unmarshal(record, got); err != nil || got.GetError().GetMessage() != string(rune('a'+i%26)) {
			t.Fatalf("event %d: got %v, %v", i, got, err)
		}
	}
	if _, err := records.Next(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last event: got %v, want EOF", err)
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]Limit{"records": {Records: 10, Bytes: 1 << 20}, "bytes": {Records: 1 << 20, Bytes: 10 * sizeOf(event("x"))}} {
		s := New(limit, NewPool(1<<20))
		for i := range 10 {
			if !s.Send(event("x")) {
				t.Fatalf("%s: event %d was refused", name, i)
			}
		}
		if first, second := s.Send(event("x")), s.Send(event("x")); first || second {
			t.Errorf("%s: the stream accepted an event beyond the limit", name)
		}
		err := s.Serve(t.Context(), httptest.NewRecorder(), endpoint.JSON)
		if !errors.Is(err, ErrSlow) {
			t.Errorf("%s: got %v, want %v", name, err, ErrSlow)
		}
	}
}

// Events that may get lost don't end a stream, nor others of the same principal, however many there are.
func TestLosableEvents(t *testing.T) {
	t.Parallel()
	size := sizeOf(event("x"))
	for name, of := range map[string]struct {
		limit Limit
		pool  int
	}{
		"records": {Limit{Records: 10, Bytes: 1 << 20}, 1 << 20}, "bytes": {Limit{Records: 1 << 20, Bytes: 10 * size}, 1 << 20},
		"pool": {Limit{Records: 1 << 20, Bytes: 1 << 20}, 10 * size},
	} {
		pool := NewPool(of.pool)
		pool.Join()
		s := New(of.limit, pool)
		accepted := 0
		for range 100 {
			if s.SendLosable(event("x")) {
				accepted++
			}
		}
		if accepted != 5 {
			t.Errorf("%s: %d events were accepted, want 5", name, accepted)
		}
		for range 5 {
			if !s.Send(event("x")) {
				t.Errorf("%s: there is no room for other events", name)
			}
		}
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := New(DefaultLimit(), NewPool(1<<20))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.Serve(ctx, httptest.NewRecorder(), endpoint.JSON) }()
		synctest.Wait()
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
	})
}

// chunks records each write.
type chunks struct {
	httptest.ResponseRecorder
	mu     sync.Mutex
	writes [][]byte
}

func (c *chunks) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writes = append(c.writes, bytes.Clone(p))
	return len(p), nil
}

func TestEachRecordIsOneWrite(t *testing.T) {
	t.Parallel()
	s := New(DefaultLimit(), NewPool(1<<20))
	for range 3 {
		s.Send(event("x"))
	}
	s.Close()
	w := &chunks{}
	if err := s.Serve(t.Context(), w, endpoint.JSON); err != nil {
		t.Fatal(err)
	}
	if len(w.writes) != 3 || string(w.writes[0]) != "40\n"+`{"type":"ERROR","error":{"message":"x"}}` {
		t.Errorf("got writes %q, want 3", w.writes)
	}
}

// A closed stream doesn't wait forever for a client that doesn't read.
func TestCloseUnreadStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := New(DefaultLimit(), NewPool(1<<20))
		served := make(chan error, 1)
		handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			served <- s.Serve(r.Context(), w, endpoint.JSON)
			panic(http.ErrAbortHandler)
		})
		client, far := net.Pipe()
		server := &http.Server{Handler: handler}
		go func() { _ = server.Serve(&oneConn{conn: far}) }()
		if _, err := io.WriteString(client, "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 0\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(client, make([]byte, len("HTTP/1.1 200 OK\r\n"))); err != nil {
			t.Fatal(err)
		}
		s.Send(event("x"))
		s.Close()
		closed := time.Now()
		if err := <-served; !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v, want %v", err, os.ErrDeadlineExceeded)
		}
		if waited := time.Since(closed); waited != closeTimeout {
			t.Errorf("the stream ended after %s, want %s", waited, closeTimeout)
		}
	})
}

// oneConn is a listener with a single connection.
type oneConn struct {
	conn net.Conn
}

func (l *oneConn) Accept() (net.Conn, error) {
	if l.conn == nil {
		return nil, net.ErrClosed
	}
	conn := l.conn
	l.conn = nil
	return conn, nil
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return &net.TCPAddr{} }

// Clients that don't read can't exceed the limit of the pool, and those that do read keep their streams.
func TestPoolDropsTheLargestStreams(t *testing.T) {
	t.Parallel()
	size := sizeOf(event("x"))
	pool := NewPool(100 * size)
	var streams []*Stream
	for range 10 {
		pool.Join()
		streams = append(streams, New(DefaultLimit(), pool))
	}
	refused := 0
	for range 50 {
		for _, s := range streams[:5] {
			if !s.Send(event("x")) {
				refused++
			}
		}
	}
	if refused == 0 || pool.bytes > pool.limit {
		t.Fatalf("%d events were refused, and the pool has %d bytes; the limit is %d", refused, pool.bytes, pool.limit)
	}
	for i := range 10 {
		for _, s := range streams[5:] {
			if !s.Send(event("x")) {
				t.Fatalf("a stream with %d events was dropped", i)
			}
		}
	}
	for _, s := range streams {
		s.abandon()
		pool.Leave()
	}
	if pool.bytes != 0 || pool.streams != 0 {
		t.Fatalf("the pool still has %d bytes and %d streams", pool.bytes, pool.streams)
	}
}

// A client can't get around the limit of the pool by filling one stream after the other.
func TestPoolLimitsLaterStreams(t *testing.T) {
	t.Parallel()
	pool := NewPool(16 << 20)
	for n := range 1000 {
		pool.Join()
		pool.take(pool.limit/(n+1), 0)
	}
	if pool.bytes > 24<<20 {
		t.Errorf("the pool has %d MiB", pool.bytes>>20)
	}
}

// Short events for a client that is behind take little room, and arrive unchanged.
func TestBacklogIsPacked(t *testing.T) {
	t.Parallel()
	const events = 30_000 // 18 MB unless they are encoded
	for _, media := range []endpoint.Media{endpoint.Protobuf, endpoint.JSON} {
		s, w := New(DefaultLimit(), NewPool(DefaultLimit().Bytes)), httptest.NewRecorder()
		var want []byte
		for i := range events {
			e := event(string(rune('a' + i%26)))
			if !s.Send(e) {
				t.Fatalf("event %d was refused", i)
			}
			body, _ := endpoint.Encode(media, e)
			want = recordio.Append(want, body)
		}
		s.Close()
		if err := s.Serve(t.Context(), w, media); err != nil || !bytes.Equal(w.Body.Bytes(), want) {
			t.Errorf("%v: got %d bytes, %v; want %d bytes", media, w.Body.Len(), err, len(want))
		}
	}
}

// A decoded event can take far more memory than its encoding, so a pool's streams keep only a few events decoded.
func TestPoolLimitsDecodedEvents(t *testing.T) {
	t.Parallel()
	pool, decoded := NewPool(DefaultLimit().Bytes), 0
	for range 100 {
		s := New(DefaultLimit(), pool)
		for range 10 {
			s.Send(event(string(make([]byte, 8<<10))))
		}
		for _, q := range s.queue {
			if q.encoded == nil {
				decoded += q.size
			}
		}
	}
	if decoded > 300<<10 {
		t.Errorf("the streams hold %d KiB of decoded events, want at most 300", decoded>>10)
	}
}

// stalled is a response whose writes wait until a channel is closed.
type stalled struct {
	*httptest.ResponseRecorder

	until <-chan struct{}
}

func (s stalled) Write(p []byte) (int, error) {
	<-s.until
	return len(p), nil
}

// In JSON, an event can be six times as long as in the queue, and thousands of streams can each be stuck writing one.
func TestBuffersOfStalledStreamsCount(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pool, read, ended := NewPool(1<<20), make(chan struct{}), make(chan error, 50)
		for range cap(ended) {
			s := New(DefaultLimit(), pool)
			s.Send(event(string(make([]byte, 8<<10))))
			s.Close()
			go func() { ended <- s.Serve(t.Context(), stalled{httptest.NewRecorder(), read}, endpoint.JSON) }()
			synctest.Wait()
		}
		if waiting := cap(ended) - len(ended); waiting > 16 || waiting == 0 {
			t.Errorf("%d streams wait with 96 KiB each, in a pool of 1 MiB", waiting)
		}
		close(read)
		if synctest.Wait(); pool.bytes != 0 {
			t.Errorf("%d bytes still count", pool.bytes)
		}
	})
}
