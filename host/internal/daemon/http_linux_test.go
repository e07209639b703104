package daemon

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/internal/httpconn"
)

// The kernel doesn't keep megabytes for each client that doesn't read.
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

// Bytes that follow a long request don't stay in the kernel after their client has hung up. They could keep the client's pages in use.
func TestAbandonedConnectionIsClosed(t *testing.T) {
	t.Parallel()
	conn := connectTo(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	_, _ = conn.Write(append([]byte("GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"), make([]byte, 8<<10)...))
	_ = conn.CloseWrite()
	_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v, want a reset", err)
	}
}

// A user who keeps connecting doesn't close the connection of another user at the same address.
func TestUsersCloseTheirOwn(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, to give a socket to another user")
	}
	client := connectTo(t, func(http.ResponseWriter, *http.Request) {})
	nobody := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return withDescriptor(c, func(fd int) error { return syscall.Fchown(fd, 65534, 65534) })
	}}
	var flood []net.Conn
	for range spareMemory/httpconn.Overhead + 1 {
		conn, err := nobody.Dial("tcp", client.RemoteAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		flood = append(flood, conn)
	}
	refusedConn(t, flood[0])
	say(t, client, "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Errorf("the client gets no answer: %v", err)
	}
}

// connectTo starts an HTTP server with a handler, and returns a connection to it.
func connectTo(t *testing.T, handler http.HandlerFunc) *net.TCPConn {
	t.Helper()
	l, err := listen("127.0.0.1:0", "a test")
	if err != nil {
		t.Fatal(err)
	}
	s, err := serveHTTP(l, handler, metrics.NewHTTP(), secured{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.stop)
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.(*net.TCPConn) //nolint:forcetypeassert // it's TCP
}
