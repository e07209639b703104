package pacetest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// CheckReads sends many uploads from one source, and one from another, which must not wait for most of them; see strangers.ReadInTurns.
// serve must start an HTTP server without TLS. CheckReads changes GOMAXPROCS, so the test can't be parallel.
func CheckReads(t *testing.T, serve func(l net.Listener, h http.Handler)) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const uploads, size, bystander = 100, 50 * piece, "192.0.2.2"
	var (
		read, place    atomic.Int64
		started, ended sync.WaitGroup
	)
	started.Add(uploads)
	ended.Add(uploads)
	clients := make(pipes, uploads)
	defer close(clients)
	for n := range uploads {
		host := "192.0.2.1"
		if n == uploads/2 {
			host = bystander
		}
		client, server := net.Pipe()
		defer client.Close()
		header := fmt.Sprintf("POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", size)
		clients <- from{&upload{Conn: server, unread: append([]byte(header), make([]byte, size)...), read: &read}, host}
	}
	serve(clients, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		defer ended.Done()
		started.Done()
		started.Wait()
		if _, err := io.Copy(io.Discard, r.Body); err != nil {
			t.Error(err)
		}
		if host, _, _ := net.SplitHostPort(r.RemoteAddr); host == bystander {
			place.Store(read.Load())
		}
	}))
	if ended.Wait(); place.Load() == 0 || place.Load() > read.Load()/4 {
		t.Errorf("another source's upload ends after %d of %d bytes", place.Load(), read.Load())
	}
}

// piece is the most that an upload returns from one Read.
const piece = 4 << 10

// upload is a connection whose client sends faster than the server reads.
type upload struct {
	net.Conn

	unread []byte
	read   *atomic.Int64 // bytes of all uploads
}

// Read implements net.Conn.
func (u *upload) Read(b []byte) (int, error) {
	if len(u.unread) == 0 {
		return u.Conn.Read(b)
	}
	n := copy(b[:min(len(b), piece)], u.unread)
	u.unread = u.unread[n:]
	u.read.Add(int64(n))
	return n, nil
}
