package balancer

import (
	"io"
	"net"
	"net/http"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// pipes is a listener without sockets, so that only Go decides what runs next.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, open := <-p; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error { close(p); return nil }
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

type pipeFrom struct {
	net.Conn

	host string
}

func (p pipeFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(p.host)} }

// nthOf returns the server's end of connection n of total. The middle one is a bystander's, and the others share a source.
func nthOf(server net.Conn, n, total int) pipeFrom {
	if n == total/2 {
		return pipeFrom{server, "192.0.2.2"}
	}
	return pipeFrom{server, "192.0.2.1"}
}

func TestRequestsTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const burst = 200
		var begun, place atomic.Int64
		l := make(pipes)
		go Serve(t.Context(), l, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { //nolint:errcheck // it ends with the test
			if n := begun.Add(1); r.RemoteAddr == "192.0.2.2:0" {
				place.Store(n)
			}
		}))
		var clients []net.Conn
		for n := range burst {
			client, server := net.Pipe()
			defer client.Close()
			l <- nthOf(server, n, burst)
			clients = append(clients, client)
		}
		synctest.Wait()
		for _, client := range clients {
			go io.WriteString(client, "GET / HTTP/1.1\r\nHost: web\r\n\r\n") //nolint:errcheck // a lost request isn't counted
		}
		if synctest.Wait(); begun.Load() != burst || place.Load() > burst/4 {
			t.Errorf("another source's request is number %d of %d", place.Load(), begun.Load())
		}
	})
}

// sink is a connection whose client reads as fast as the server writes.
type sink struct{ pipeFrom }

func (sink) Write(b []byte) (int, error) { return len(b), nil }

func TestTransfersTakeTurnsBySource(t *testing.T) { //nolint:paralleltest // it changes GOMAXPROCS
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) {
		const downloads, pieces = 200, 50
		var written, place atomic.Int64
		l, begin, piece := make(pipes), make(chan struct{}), make([]byte, 64<<10)
		go Serve(t.Context(), l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { //nolint:errcheck // it ends with the test
			<-begin
			for range pieces {
				_, _ = w.Write(piece)
				written.Add(1)
			}
			if r.RemoteAddr == "192.0.2.2:0" {
				place.Store(written.Load())
			}
		}))
		for n := range downloads {
			client, server := net.Pipe()
			defer client.Close()
			l <- sink{nthOf(server, n, downloads)}
			_, _ = io.WriteString(client, "GET / HTTP/1.1\r\nHost: web\r\n\r\n") // a lost request isn't counted
		}
		synctest.Wait()
		close(begin)
		if synctest.Wait(); written.Load() != downloads*pieces || place.Load() > downloads*pieces/4 {
			t.Errorf("another source's download ends after piece %d of %d", place.Load(), written.Load())
		}
	})
}
