package api

import (
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/internal/server/listener"
)

// If a client doesn't read its response, the kernel must not buffer megabytes of that response.
func TestUnreadResponsesTakeLittleKernelMemory(t *testing.T) {
	t.Parallel()
	written := make(chan int)
	conn := connectTo(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
		n, _ := w.Write(make([]byte, 8<<20))
		written <- n
	})
	_ = conn.SetReadBuffer(4096)
	_, _ = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if n := <-written; n > 512<<10 {
		t.Errorf("the kernel has taken %d KiB", n>>10)
	}
}

// connectTo starts an HTTP server with a handler, and returns a connection to it.
func connectTo(t *testing.T, handler http.HandlerFunc) *net.TCPConn {
	t.Helper()
	l, err := listener.Listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	s := Serve(l, metrics.NewHTTP().Wrap(handler), nil, listener.HTTPConnections(), Machine, slog.New(slog.DiscardHandler))
	t.Cleanup(s.Stop)
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn) //nolint:forcetypeassert // it's TCP
}
