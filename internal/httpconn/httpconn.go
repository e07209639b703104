// Package httpconn counts the memory that each connection of an HTTP server uses, based on the bytes that its client sends. At any time, a
// connection counts either toward the budget of Spare, or toward the budget that a handler charges with Charge. The package imports only the
// standard library and strangers.
package httpconn

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

const (
	// handshakeTimeout is how long a client may take for the TLS handshake.
	handshakeTimeout = 10 * time.Second
	// linger is how long a client has to read a refusal while it's still sending its request.
	linger = 500 * time.Millisecond
	// Requests whose header has more than longHeader bytes take turns by source. Turns for reading aren't enough: a client can hold back the
	// last byte on hundreds of connections, and then have all their cookies and tokens parsed at once.
	longHeader = 1 << 10
)

var errPlain = errors.New("client sent an HTTP request to an HTTPS server")

// Listener accepts connections for a server that has been passed to Configure. The underlying listener should come from Spare.
type Listener struct {
	net.Listener

	// TLS has the TLS settings, or is nil for connections without TLS.
	TLS *tls.Config
	// Shaken is called after each TLS handshake, with the connection below TLS. It may change the state.
	Shaken func(raw net.Conn, state *tls.ConnectionState, err error)
}

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: raw, raw: raw, held: Overhead}
	if l.TLS != nil {
		secure := tls.Server(meter{raw, c}, l.TLS)
		c.Conn, c.handshake = secure, func() error { return l.shake(secure, c) }
	}
	return c, nil
}

// shake does what an HTTP server does for connections of type *tls.Conn.
func (l Listener) shake(conn *tls.Conn, c *Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	defer cancel()
	err := conn.HandshakeContext(ctx)
	strangers.EndPacing(c.raw)
	other, _ := errors.AsType[tls.RecordHeaderError](err)
	if other.Conn != nil && slices.Contains([]string{"GET /", "HEAD ", "POST ", "PUT /", "OPTIO"}, string(other.RecordHeader[:])) {
		_, _ = io.WriteString(other.Conn, "HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
		err = errPlain
	}
	state := conn.ConnectionState()
	if l.Shaken(c.raw, &state, err); err != nil {
		return io.EOF // the server needn't answer
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state, c.pending, c.certificates = &state, 0, unverified(&state)
	return c.settle()
}

// Conn is a connection of a Listener. Only one goroutine may read at a time.
type Conn struct {
	net.Conn

	raw       net.Conn        // below TLS
	ctx       context.Context //nolint:containedctx // ends once the budget has closed raw
	handshake func() error    // nil without TLS, and after the handshake
	ahead     []byte          // data that has been read, but not yet passed to the server

	mu       sync.Mutex
	frame    frame
	hijacked bool
	state    *tls.ConnectionState // nil without TLS, and before the handshake
	// pending is how many bytes TLS has read since it last returned data, and buffered is the most so far.
	pending, buffered int
	certificates      int // see unverified
	// held is the memory reported to Spare, and paid is the total passed to pay. pay is nil between requests.
	held, paid int
	pay        func(bytes int) error
}

// NetConn returns the connection below TLS.
func (c *Conn) NetConn() net.Conn { return c.raw }

// find unwraps conn until it reaches a *Conn.
func find(conn net.Conn) *Conn {
	for {
		if c, ok := conn.(*Conn); ok {
			return c
		}
		conn = conn.(interface{ NetConn() net.Conn }).NetConn() //nolint:forcetypeassert // anything else is a bug
	}
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (n int, err error) {
	if c.handshake != nil {
		if err := c.handshake(); err != nil {
			return 0, err
		}
		c.handshake = nil
	}
	if n = copy(b, c.ahead); n == 0 {
		if n, err = c.Conn.Read(b); n == 0 {
			return 0, err
		}
	}
	taken, refused := c.count(b[:n])
	switch {
	case refused != nil:
		_ = c.raw.Close()
		return 0, refused
	case taken < len(c.ahead):
		c.ahead = c.ahead[taken:]
	case taken < n:
		c.ahead, err = bytes.Clone(b[taken:n]), nil // the next read of the underlying connection returns the error again
	default:
		c.ahead = nil
	}
	return taken, err
}

// count accounts for data, and returns how many of its bytes the server may read now.
func (c *Conn) count(data []byte) (n int, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pending = 0; c.hijacked {
		return len(data), nil
	}
	if n, err = c.frame.scan(data); err != nil {
		return 0, err
	}
	return n, c.settle()
}

// Write implements net.Conn. If it fails, the server closes the connection before the handler can return and free its memory. TLS would
// then wait five seconds for the client to read the closing message.
func (c *Conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		_ = c.raw.Close()
	}
	return n, err
}

// CloseWrite ends one direction of a hijacked connection. Otherwise, it must only be called by net/http, which does so after it refuses a long
// request. net/http would then sleep with the request in memory, even if the budget closes the connection. So CloseWrite does the waiting
// itself, and then panics with http.ErrAbortHandler.
func (c *Conn) CloseWrite() error {
	if c.hijacked {
		if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
			return half.CloseWrite()
		}
		return errors.ErrUnsupported
	}
	select {
	case <-c.ctx.Done():
	case <-time.After(linger):
	}
	panic(http.ErrAbortHandler)
}

// changed is for http.Server.ConnState.
func (c *Conn) changed(state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hijacked = state == http.StateHijacked; state != http.StateIdle {
		return
	}
	if c.frame.idle(); c.frame.lost || c.settle() != nil {
		_ = c.raw.Close()
	}
}

type connKey struct{}

// Configure prepares a server for the connections of a Listener. Any wrapper around them must have a NetConn method.
func Configure(s *http.Server) {
	connContext, connState, next := s.ConnContext, s.ConnState, s.Handler
	s.DisableGeneralOptionsHandler = true // the handler has to see every request
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		c := find(conn)
		ctx = context.WithValue(strangers.ConnContext(ctx, c), connKey{}, c)
		if c.ctx = ctx; connContext != nil {
			return connContext(ctx, conn)
		}
		return ctx
	}
	s.ConnState = func(conn net.Conn, state http.ConnState) {
		if find(conn).changed(state); connState != nil {
			connState(conn, state)
		}
	}
	yield := strangers.YieldBySource(runtime.GOMAXPROCS(0))
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*Conn) //nolint:forcetypeassert // ConnContext has added it
		// The server keeps its request until the client has read the answer. Handlers get a copy, so that what they add, such as a form,
		// is freed when they return.
		r = r.WithContext(r.Context())
		r.Trailer = nil // otherwise, a proxy would pass it on
		c.mu.Lock()
		if r.TLS = c.state; r.Body != http.NoBody {
			c.frame.expect(r.ContentLength)
		}
		long := c.frame.before.url+c.frame.before.bytes > longHeader
		c.mu.Unlock()
		if long {
			if yield(c.ctx, c.raw); c.ctx.Err() != nil { // not the request's context, which the client can end
				panic(http.ErrAbortHandler)
			}
		}
		next.ServeHTTP(w, r)
	})
}
