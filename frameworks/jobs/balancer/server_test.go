package balancer

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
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

// beginResponse reads the next request's header, and sends the start of a response.
func beginResponse(t *testing.T, instance net.Listener) net.Conn {
	t.Helper()
	conn, err := instance.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	r, err := http.ReadRequest(bufio.NewReader(conn))
	switch {
	case err != nil:
		t.Fatal(err)
	case r.Header.Get("Upgrade") != "":
		_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	default:
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\n\r\nstart")
	}
	return conn
}

func TestHeadersOfClientsAreLimited(t *testing.T) {
	t.Parallel()
	send := serve(t, func(http.ResponseWriter, *http.Request) {})
	for length, want := range map[int]int{maxHeader - 1<<10: http.StatusOK, 2 * maxHeader: http.StatusRequestHeaderFieldsTooLarge} {
		if got := statusOf(send("GET / HTTP/1.1\r\nHost: web\r\nLong: " + strings.Repeat("a", length) + "\r\n\r\n")); got != want {
			t.Errorf("a field of %d bytes gets status %d, want %d", length, got, want)
		}
	}
}

func TestTunnelsCanBeHalfClosed(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client := serve(t, proxyTo(t, l).ServeHTTP)("GET / HTTP/1.1\r\nHost: web\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	instance := beginResponse(t, l)
	if got := statusOf(client); got != http.StatusSwitchingProtocols {
		t.Fatalf("got status %d", got)
	}
	_, _ = io.WriteString(client, "question")
	half, _ := client.(*net.TCPConn)
	_ = half.CloseWrite()
	question, _ := io.ReadAll(instance)
	_, _ = io.WriteString(instance, "answer")
	instance.Close()
	if answer, _ := io.ReadAll(client); string(question) != "question" || string(answer) != "answer" {
		t.Errorf("the instance got %q, and the client %q", question, answer)
	}
}
