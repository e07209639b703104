package listener

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// addressed lets a test choose the clients' addresses.
type addressed struct {
	net.Listener

	from chan string
}

type addressedConn struct {
	net.Conn

	from string
}

func (c addressedConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.from)} }

func (l addressed) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return addressedConn{c, <-l.from}, nil
}

// site is an HTTP server whose path /stream stays open.
type site struct {
	addressed

	t            *testing.T
	idle, closed chan struct{}
}

func newSite(t *testing.T, connections int) *site {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &site{addressed{l, make(chan string, 1)}, t, make(chan struct{}, 100), make(chan struct{}, 100)}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		}
	})}
	server.ConnState = func(c net.Conn, state http.ConnState) {
		if ConnState(c, state); state == http.StateIdle {
			s.idle <- struct{}{}
		} else if state == http.StateClosed {
			s.closed <- struct{}{}
		}
	}
	go server.Serve(Limit(s.addressed, connections, slog.New(slog.DiscardHandler)))
	t.Cleanup(func() { server.Close() })
	return s
}

func (s *site) dial(from string) net.Conn {
	s.from <- from
	c, err := net.Dial("tcp", s.Addr().String())
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return c
}

// get reports whether the server answers.
func (s *site) get(c net.Conn, path string) bool {
	_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: a\r\n\r\n")
	_, err := http.ReadResponse(bufio.NewReader(c), nil) //nolint:bodyclose // the test closes the connection
	if err == nil && path == "/" {
		<-s.idle
	}
	return err == nil
}

// streams tries to open n streams, and returns those that the server has accepted.
func (s *site) streams(from string, n int) (open []net.Conn) {
	for range n {
		if c := s.dial(from); s.get(c, "/stream") {
			open = append(open, c)
		}
	}
	return open
}

func TestOneAddressLeavesRoomForOthers(t *testing.T) {
	t.Parallel()
	s := newSite(t, 16)
	first := s.streams("192.0.2.1", 20)
	if len(first) != 14 {
		t.Fatalf("one address has %d of 16 connections, want 14", len(first))
	}
	if n := len(s.streams("192.0.2.2", 5)); n != 2 {
		t.Fatalf("another address has %d connections, want the other 2", n)
	}
	first[0].Close()
	<-s.closed
	if n := len(s.streams("192.0.2.1", 2)); n != 1 {
		t.Fatalf("closing one connection made room for %d", n)
	}
}

func TestNewConnectionReplacesTheOldestIdleOne(t *testing.T) {
	t.Parallel()
	s := newSite(t, 16)
	other, older, newer := s.dial("192.0.2.2"), s.dial("192.0.2.1"), s.dial("192.0.2.1")
	for _, c := range []net.Conn{other, older, newer} {
		s.get(c, "/")
	}
	if n := len(s.streams("192.0.2.1", 13)); n != 13 {
		t.Fatalf("idle connections left room for only %d streams", n)
	}
	if s.get(older, "/") || !s.get(other, "/") || !s.get(newer, "/") {
		t.Fatal("at its cap, an address must lose its own oldest idle connection, and no other")
	}
	if n := len(s.streams("192.0.2.3", 2)); n != 2 || s.get(other, "/") || !s.get(newer, "/") {
		t.Fatal("at the listener's cap, the oldest idle connection must make room")
	}
}

func TestSilentConnectionsMakeRoom(t *testing.T) {
	t.Parallel()
	s := newSite(t, 16)
	for range 40 {
		s.dial("192.0.2.1")
	}
	if !s.get(s.dial("192.0.2.1"), "/") {
		t.Fatal("connections that send nothing have locked out a client")
	}
}

func TestRequestsLeaveRoomToConnect(t *testing.T) {
	t.Parallel()
	for connections := 16; connections < 100; connections++ {
		if Requests(connections) >= PerAddress(connections) || PerAddress(connections) >= connections {
			t.Fatalf("%d connections: %d for an address, %d requests", connections, PerAddress(connections), Requests(connections))
		}
	}
}

// failing is a listener that can't accept at first.
type failing struct {
	pipes

	times int
}

func (f *failing) Accept() (net.Conn, error) {
	if f.times--; f.times >= 0 {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return f.pipes.Accept()
}

// Clients of a Unix socket have no address, so the limit per address doesn't apply to them.
func TestAcceptGoesOnAfterErrors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		raw, accepted := &failing{make(pipes), 3}, make(chan net.Conn, 100)
		l := Limit(raw, 8, slog.New(slog.NewTextHandler(&log, nil)))
		defer l.Close()
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				accepted <- c
			}
		}()
		raw.dial()
		first := <-accepted
		first.Close()
		first.Close() // closing twice must free only one slot
		for range 10 {
			raw.dial()
		}
		if synctest.Wait(); len(accepted) != 8 || strings.Count(log.String(), "too many open files") != 1 {
			t.Errorf("%d connections, want 8 and one warning: %s", len(accepted), &log)
		}
	})
}
