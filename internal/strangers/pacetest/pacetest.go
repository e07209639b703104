// Package pacetest checks that a listener is paced; see strangers.Budget.Paced. It's only for tests, and imports only the standard library.
package pacetest

import (
	"crypto/tls"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Check sends a burst from one source, and then one connection from another. The burst must get only a few turns, and the other source
// must not wait for it. wrap returns the listener to check. If that uses TLS, it must use settings.
func Check(t *testing.T, wrap func(l net.Listener, settings *tls.Config) net.Listener) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		cpus, end := runtime.GOMAXPROCS(0), make(chan struct{})
		defer close(end)
		var working atomic.Int64
		work := func(*tls.ClientHelloInfo) (*tls.Config, error) { working.Add(1); <-end; return nil, io.EOF }
		clients := make(pipes, 10*cpus)
		defer close(clients)
		go serve(wrap(clients, &tls.Config{GetConfigForClient: work}), func() { _, _ = work(nil) })
		for range cap(clients) {
			clients.dial("192.0.2.1")
		}
		synctest.Wait()
		before := working.Load()
		if before == 0 || before > int64(2*cpus) {
			t.Fatalf("the server works for %d connections of one source at once", before)
		}
		clients.dial("192.0.2.2")
		if synctest.Wait(); working.Load() != before+1 {
			t.Error("another source waits for the burst")
		}
	})
}

// serve calls work for each connection that it can read from.
func serve(l net.Listener, work func()) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			if _, err := conn.Read(make([]byte, 1)); err == nil {
				work()
			}
		}()
	}
}

// pipes is a listener without sockets, which synctest couldn't wait for.
type pipes chan net.Conn

// dial begins a TLS handshake.
func (p pipes) dial(host string) {
	client, server := net.Pipe()
	p <- from{server, host}
	go func() {
		defer client.Close()
		_ = tls.Client(client, &tls.Config{ServerName: "server"}).Handshake() //nolint:noctx // it ends when the server closes the pipe
	}()
}

// Accept implements net.Listener.
func (p pipes) Accept() (net.Conn, error) {
	if conn, open := <-p; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// Close implements net.Listener.
func (pipes) Close() error { return nil }

// Addr implements net.Listener.
func (pipes) Addr() net.Addr { return &net.TCPAddr{} }

type from struct {
	net.Conn

	host string
}

// RemoteAddr implements net.Conn.
func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.host)} }
