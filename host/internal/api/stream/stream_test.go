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
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func event(message string) *scheduler.Event {
	return &scheduler.Event{Type: scheduler.Event_ERROR.Enum(), Error: &scheduler.Event_Error{Message: &message}}
}

func TestEventsArriveInOrder(t *testing.T) {
	t.Parallel()
	s := Open(t.Context())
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

// Events from SendLosable never end a stream, no matter how many there are. Other events end the stream once they reach the
// admission gate's memory limit.
func TestLedgerIsTheLimit(t *testing.T) {
	t.Parallel()
	const memory = 8 << 20
	gate := admit.New(admit.Config{Memory: memory})
	ticket, err := gate.Admit(t.Context(), admit.Streams, "a", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer ticket.Done()
	s, e := Open(ticket.Context()), event(string(make([]byte, 10_000)))
	for range 1000 {
		s.SendLosable(e)
	}
	if held := gate.Stats().Bytes; held > memory/2 || held < memory/3 || !s.Send(e) {
		t.Fatalf("losable events take %d bytes, want half of %d, and room for others", held, memory)
	}
	for range 1000 {
		s.Send(e)
	}
	if _, shed := errors.AsType[*admit.Refusal](s.Serve(ticket.Context(), httptest.NewRecorder(), endpoint.JSON)); !shed {
		t.Error("the stream wasn't shed")
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := Open(t.Context())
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
	s := Open(t.Context())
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
		s := Open(t.Context())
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
		if waited := time.Since(closed); waited != maxStall {
			t.Errorf("the stream ended after %s, want %s", waited, maxStall)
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

// If a client falls behind, the short events that pile up for it still arrive unchanged.
func TestBacklogArrivesUnchanged(t *testing.T) {
	t.Parallel()
	const events = 3000
	for _, media := range []endpoint.Media{endpoint.Protobuf, endpoint.JSON} {
		s, w := Open(t.Context()), httptest.NewRecorder()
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
