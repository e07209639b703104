package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/httpconn"
)

// failing is a listener that can't accept at first.
type failing struct {
	net.Listener

	times int
}

func (f *failing) Accept() (net.Conn, error) {
	if f.times > 0 {
		f.times--
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return f.Listener.Accept()
}

func tcpListener(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func dialTCP(t *testing.T, l net.Listener) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	return conn
}

// refusedConn fails the test unless the other end closes the connection.
func refusedConn(t *testing.T, conn net.Conn) {
	t.Helper()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("reading from a connection too many: %v", err)
	}
}

func TestStrangersMakeRoomForAgents(t *testing.T) {
	t.Parallel()
	l := limitAgents(tcpListener(t), 2, true, slog.New(slog.DiscardHandler))
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			defer conn.Close()
			_, _ = io.WriteString(conn, "x")
		}
	}()
	for n := range 3 {
		if _, err := dialTCP(t, l).Read(make([]byte, 1)); err != nil {
			t.Fatalf("connection %d: %v", n, err)
		}
	}
}

func TestListenerRefusesTooManyConnections(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	l := &limitedListener{Listener: &failing{tcpListener(t), 3}, most: 2, log: slog.New(slog.NewTextHandler(&log, nil))}
	accepted := make(chan net.Conn)
	go func() {
		defer close(accepted)
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted <- conn
		}
	}()
	dialTCP(t, l)
	first := <-accepted
	dialTCP(t, l)
	<-accepted
	refusedConn(t, dialTCP(t, l))
	_ = first.Close()
	_ = first.Close() // counts once
	dialTCP(t, l)
	<-accepted
	refusedConn(t, dialTCP(t, l))
	_ = l.Close()
	if _, more := <-accepted; more {
		t.Error("a closed listener accepts")
	}
	if n := strings.Count(log.String(), "too many open files"); n != 1 {
		t.Errorf("three failures in a row are logged %d times: %s", n, &log)
	}
}

// members lets in whoever names a principal, and tells of the others.
type members struct {
	auth.NoAuthentication

	refused chan struct{}
}

func (m members) Authenticate(r *http.Request) (auth.Principal, error) {
	if name, _, ok := r.BasicAuth(); ok {
		return auth.Principal{Name: name}, nil
	}
	m.refused <- struct{}{}
	return auth.Anonymous, errors.New("who are you?")
}

// crowdedServer serves /stream, which goes on until the test ends, and /.
func crowdedServer(t *testing.T, connections, spare int) (l net.Listener, refused <-chan struct{}) {
	t.Helper()
	l = tcpListener(t)
	release, strangers := make(chan struct{}), make(chan struct{}, 100)
	mux := endpoint.NewMux(members{refused: strangers})
	mux.Handle(endpoint.Route{Path: "/stream", Realm: "r", Handler: func(w http.ResponseWriter, _ *http.Request, _ auth.Principal) error {
		_ = http.NewResponseController(w).Flush()
		<-release
		return nil
	}}, endpoint.Route{Path: "/", Realm: "r", Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error { return nil }})
	server := &http.Server{Handler: mux} //nolint:gosec // without timeouts, only the connections' limits help
	httpconn.Configure(server)
	limited := &limitedListener{Listener: l, most: int64(connections), log: slog.New(slog.DiscardHandler)}
	budget := httpconn.Spare(limited, spare*httpconn.Overhead, false)
	limited.room = budget.CloseOne
	go server.Serve(httpconn.Listener{Listener: budget})
	t.Cleanup(func() { _ = server.Close() })
	t.Cleanup(func() { close(release) })
	return l, strangers
}

func say(t *testing.T, conn net.Conn, text string) {
	t.Helper()
	if _, err := io.WriteString(conn, text); err != nil {
		t.Fatal(err)
	}
}

// Strangers who send nothing, a header without an end, or less of a body than they say, make room for clients, but streams of
// clients don't.
func TestStrangersMakeRoom(t *testing.T) {
	t.Parallel()
	const most = 3
	for _, text := range []string{"", "GET / HTTP/1.1\r\n", "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n"} {
		l, refused := crowdedServer(t, most, 1000)
		stream := dialTCP(t, l)
		say(t, stream, "GET /stream HTTP/1.1\r\nHost: x\r\nAuthorization: Basic YTpi\r\n\r\n")
		if _, err := stream.Read(make([]byte, 1000)); err != nil {
			t.Fatal(err)
		}
		for range 3 * most {
			stranger := dialTCP(t, l)
			say(t, stranger, text)
			if strings.HasPrefix(text, "POST") {
				select {
				case <-refused:
				case <-time.After(10 * time.Second):
					t.Fatal("strangers who don't send their bodies keep others out")
				}
			}
		}
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
		resp, err := client.Get("http://a:b@" + l.Addr().String() + "/")
		if err != nil {
			t.Fatalf("a client, after strangers who say %q: %v", text, err)
		}
		_ = resp.Body.Close()
		_ = stream.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
		if _, err := stream.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a client's stream, after strangers who say %q: %v", text, err)
		}
	}
}

// Strangers take little memory, also where very many files can be open.
func TestFewStrangersAtATime(t *testing.T) {
	t.Parallel()
	l, _ := crowdedServer(t, 1000, 2)
	first := dialTCP(t, l)
	dialTCP(t, l)
	dialTCP(t, l)
	refusedConn(t, first)
}

// A stranger's request ends with its connection, even if its body is unread. Otherwise, any number of them could wait for a sign-in.
func TestClosedStrangersDontWait(t *testing.T) {
	t.Parallel()
	l, requests := tcpListener(t), make(chan context.Context)
	server := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { //nolint:gosec // needs no timeouts
		requests <- r.Context()
		<-t.Context().Done()
	})}
	spare := httpconn.Spare(l, spareMemory, false)
	httpconn.Configure(server)
	go server.Serve(httpconn.Listener{Listener: spare})
	defer server.Close()
	say(t, dialTCP(t, l), "GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n")
	if ctx := <-requests; !spare.CloseOne() || ctx.Err() == nil {
		t.Error("the request goes on")
	}
}

// A stranger who keeps connecting doesn't close the connection of a client whose request is still on its way.
func TestStrangersCloseTheirOwn(t *testing.T) {
	t.Parallel()
	const spare = 16
	l, _ := crowdedServer(t, 1000, spare)
	client, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	first := dialTCP(t, l)
	for range spare {
		dialTCP(t, l)
	}
	refusedConn(t, first)
	say(t, client, "GET / HTTP/1.1\r\nHost: x\r\nAuthorization: Basic YTpi\r\n\r\n")
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Errorf("the client gets no answer: %v", err)
	}
}

func TestConnectionsLeaveFilesForTheRest(t *testing.T) {
	t.Parallel()
	for _, most := range []int{0, 100, 1 << 30} {
		c := &config.Master{MaxHTTPConnections: most}
		if agents, web := agentConnections(c), masterHTTPConnections(c); agents <= 0 || agents+web >= openFiles() {
			t.Errorf("%d agents and %d clients share %d files", agents, web, openFiles())
		}
	}
}
