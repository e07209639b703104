package turn

import (
	"context"
	"net"
	"net/http"
	"runtime"
)

// Go lets a goroutine run for 10 ms unless it has to wait, and a client can send so fast that it never has to. A few hundred such
// connections would delay each step of other requests by a second. So a connection lets others run after reading readSlice or writing
// writeSlice bytes. Each call also counts as readCost or writeCost extra bytes, so that tiny calls add up, too.
const (
	readSlice, readCost   = 4 << 10, 128
	writeSlice, writeCost = 64 << 10, 2 << 10
)

// Listener accepts connections that take turns on the CPUs. Put it below TLS, because a client can keep TLS busy with messages that have no data.
// An HTTP server also needs AfterRequest.
type Listener struct {
	net.Listener

	// TLS says that TLS reads from the connections. TLS processes everything that it has read without a pause, so Read returns one slice at a time.
	TLS bool
	// Yield lets others run, and must return when ctx ends. If it's nil, a connection goes to the back of Go's run queue.
	Yield func(ctx context.Context, c net.Conn)
}

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: raw, tls: l.TLS, yield: runtime.Gosched, stopWaiting: func() {}}
	if l.Yield != nil {
		ctx, cancel := context.WithCancel(context.Background())
		c.yield, c.stopWaiting = func() { l.Yield(ctx, raw) }, cancel
	}
	return c, nil
}

// conn allows one reader and one writer at a time.
type conn struct {
	net.Conn

	tls                bool
	yield, stopWaiting func()
	read, written      int // since the connection last let others run
}

// Close implements net.Conn. A closed connection must not wait for a turn, because no budget counts its memory anymore.
func (c *conn) Close() error {
	defer c.stopWaiting()
	return c.Conn.Close()
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if c.read >= readSlice {
		c.read = 0
		c.yield()
	}
	if c.tls {
		b = b[:min(len(b), readSlice)]
	}
	n, err := c.Conn.Read(b)
	c.read += n + readCost
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.written >= writeSlice {
		c.written = 0
		c.yield()
	}
	c.written += len(b) + writeCost
	return c.Conn.Write(b)
}

// AfterRequest is for http.Server.ConnState. It lets others run between a connection's requests, because one read may have returned many of them.
func AfterRequest(_ net.Conn, state http.ConnState) {
	if state == http.StateIdle {
		runtime.Gosched()
	}
}
