package turn

import (
	"context"
	"encoding/binary"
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

// recordCost is how many extra bytes each TLS record counts as. A key update has only 27 bytes, but makes TLS derive new keys.
const recordCost = 256

// Listener accepts connections that take turns on the CPUs. Put it below TLS, because a client can keep TLS busy with messages that have no data.
// An HTTP server also needs AfterRequest.
type Listener struct {
	net.Listener

	// TLS says that TLS reads from the connections. TLS processes everything that it has read without a pause, so Read returns one slice at a time.
	TLS bool
	// Reading and Writing are called after each slice. If one is nil, a connection goes to the back of Go's run queue. That isn't enough for
	// reading, because a client can send input that is slow to process on hundreds of connections.
	Reading, Writing Yield
}

// Yield lets others run before a connection continues. It must return when ctx ends.
type Yield func(ctx context.Context, c net.Conn)

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	bind := func(yield Yield) func() {
		if yield == nil {
			return runtime.Gosched
		}
		return func() { yield(ctx, raw) }
	}
	return &conn{Conn: raw, tls: l.TLS, reading: bind(l.Reading), writing: bind(l.Writing), stopWaiting: cancel}, nil
}

// conn allows one reader and one writer at a time.
type conn struct {
	net.Conn

	tls                           bool
	reading, writing, stopWaiting func()
	read, written                 int // since the connection last let others run
	records                       Records
}

// Close implements net.Conn. A closed connection must not wait for a turn, because no budget counts its memory anymore.
func (c *conn) Close() error {
	defer c.stopWaiting()
	return c.Conn.Close()
}

// Read implements net.Conn. It lets others run before it returns the data. Otherwise, all of a client's connections could process a slice
// before any of them waits.
func (c *conn) Read(b []byte) (int, error) {
	if c.tls {
		b = b[:min(len(b), readSlice)]
	}
	n, err := c.Conn.Read(b)
	c.read = min(c.read+n+readCost, readSlice)
	if c.tls {
		c.read += recordCost * c.records.Count(b[:n])
	}
	for ; c.read >= readSlice && err == nil; c.read -= readSlice {
		c.reading()
	}
	return n, err
}

// Records finds the records in a TLS stream.
type Records struct {
	header []byte // the start of an incomplete header
	left   int    // bytes of the current record
}

// Count consumes the next part of the stream, and returns how many headers end in it.
func (r *Records) Count(data []byte) (n int) {
	const headerSize = 5 // the type, the version and the length
	for len(data) > r.left {
		r.header, data, r.left = append(r.header, data[r.left]), data[r.left+1:], 0
		if len(r.header) == headerSize {
			r.header, r.left, n = r.header[:0], int(binary.BigEndian.Uint16(r.header[3:])), n+1
		}
	}
	r.left -= len(data)
	return n
}

// Missing returns how many bytes of the current record have yet to arrive.
func (r *Records) Missing() int { return r.left }

// Write implements net.Conn.
func (c *conn) Write(b []byte) (int, error) {
	if c.written >= writeSlice {
		c.written = 0
		c.writing()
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
