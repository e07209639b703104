package balancer

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"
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
	const length = 512 << 10
	for range idle.Total/idle.PerByte/length + 1 {
		send("GET / HTTP/1.1\r\nLong: " + strings.Repeat("a", length))
	}
	if _, err := oldest.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest connection is still open")
	}
	if inProgress.Context().Err() != nil {
		t.Error("the request in progress has ended")
	}
}
