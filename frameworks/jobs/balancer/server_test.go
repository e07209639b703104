package balancer

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// serve returns a function that connects to a new server, and sends text.
func serve(t *testing.T, h http.HandlerFunc) (send func(text string) net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go Serve(t.Context(), l, h) //nolint:errcheck // it ends with the test
	return func(text string) net.Conn {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_, _ = io.WriteString(conn, text)
		return conn
	}
}

// statusOf reads the header of a response, and returns its status, or 0 if the connection has ended.
func statusOf(conn net.Conn) int {
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil) //nolint:bodyclose // it may have no end
	if err != nil {
		return 0
	}
	return answer.StatusCode
}

// Unfinished headers can't take any amount of memory, and don't end a request in progress, even one from the same source.
func TestUnfinishedHeadersAreLimited(t *testing.T) {
	t.Parallel()
	requests := make(chan *http.Request)
	send := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		requests <- r
		<-r.Context().Done()
	})
	send("GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	inProgress, oldest := <-requests, send("")
	_ = oldest.SetReadDeadline(time.Now().Add(9 * time.Second)) // before the server's own timeout
	const length = maxHeader - 1<<10
	for range spareMemory/(3*length) + 1 {
		send("GET / HTTP/1.1\r\nLong: " + strings.Repeat("a", length))
	}
	if _, err := oldest.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection is still open")
	}
	if inProgress.Context().Err() != nil {
		t.Error("the request in progress has ended")
	}
}

// The memory of requests in progress is limited.
func TestRequestsInProgressAreLimited(t *testing.T) {
	t.Parallel()
	send := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	status := func(length int) int {
		answer, err := http.ReadResponse(bufio.NewReader(send("GET / HTTP/1.1\r\nHost: web\r\nLong: "+strings.Repeat("a", length)+"\r\n\r\n")), nil) //nolint:bodyclose // it has no end
		if err != nil {
			t.Fatal(err)
		}
		return answer.StatusCode
	}
	const length = 60_000
	if got := status(2 * length); got != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a long header gets status %d", got)
	}
	for n := 0; status(length) != http.StatusServiceUnavailable; n++ {
		if n > busyMemory/(perByte*length) {
			t.Fatalf("%d large requests are in progress", n)
		}
	}
}

// browserRequest has the header that a browser sends, with a short cookie.
var browserRequest = "GET /shop/items?page=2 HTTP/1.1\r\nHost: web\r\n" + strings.Repeat("Some-Field: "+strings.Repeat("a", 40)+"\r\n", 12) + "\r\n"

// docs/reference/limits.md names this figure.
func TestRoomForRequests(t *testing.T) {
	t.Parallel()
	send := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	served := 0
	for served < 2000 && statusOf(send(browserRequest)) == http.StatusOK {
		served++
	}
	if t.Logf("%d requests are in progress", served); served/100 != 9 {
		t.Error("want about 950")
	}
}

// docs/reference/limits.md names this figure.
func TestRoomForIdleConnections(t *testing.T) {
	t.Parallel()
	send := serve(t, func(http.ResponseWriter, *http.Request) {})
	conns := make([]net.Conn, 1800)
	for i := range conns {
		conns[i] = send(browserRequest)
		statusOf(conns[i])
	}
	kept := 0
	for _, conn := range slices.Backward(conns) {
		if _, _ = io.WriteString(conn, browserRequest); statusOf(conn) == http.StatusOK {
			kept++
		}
		conn.Close()
	}
	if t.Logf("%d idle connections were kept", kept); kept/100 != 10 {
		t.Error("want about 1,000")
	}
}

// A header of short fields takes many times its length once it's parsed, even if the request is then refused.
func TestHeaderLinesAreLimited(t *testing.T) {
	t.Parallel()
	send := serve(t, func(http.ResponseWriter, *http.Request) {})
	for fields, want := range map[int]bool{190: true, 9000: false} {
		answer, _ := io.ReadAll(send("GET / HTTP/1.0\r\n" + strings.Repeat("A:\r\n", fields) + "\r\n"))
		if served := strings.Contains(string(answer), "200 OK"); served != want {
			t.Errorf("a request with %d fields gets %q", fields, answer)
		}
	}
}

func TestLongURLsCountInEscapedForm(t *testing.T) {
	t.Parallel()
	const length = 60_000
	r := httptest.NewRequest(http.MethodGet, "/"+strings.Repeat("\x80", length), nil)
	if size, kept := sizeOf(r)-perRequest, len(r.RequestURI)+len(r.URL.Path)+len(r.URL.RequestURI()); size < kept {
		t.Errorf("a URL that takes %d bytes counts as %d", kept, size)
	}
}

// client is a connection from a host.
type client struct {
	net.Conn

	host   string
	closed bool
}

func (c *client) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.host)} }
func (c *client) Close() error         { c.closed = true; return nil }

func TestLargestSourceMakesRoom(t *testing.T) {
	t.Parallel()
	q := &requests{free: 4, sources: strangers.Usage{}}
	var clients []*client
	var entered []*request
	for i, host := range []string{"1", "1", "1", "1", "1", "2", "2", "2"} {
		clients = append(clients, &client{host: "192.0.2." + host})
		entered = append(entered, q.enter(clients[i], 1))
	}
	for i, c := range clients {
		if refused := entered[i] == nil; refused != (i == 4 || i == 7) || c.closed != (i == 2 || i == 3) {
			t.Errorf("request %d: refused is %t, and closed is %t", i, refused, c.closed)
		} else if !refused {
			entered[i].leave()
		}
	}
	if q.free != 4 || len(q.sources) > 0 {
		t.Errorf("got %d free bytes and %d sources after all requests ended, want 4 and 0", q.free, len(q.sources))
	}
}
