package stream

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
)

// Listener accepts connections of type *Conn.
type Listener struct{ net.Listener }

// Accept implements net.Listener.
func (l Listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: conn}
	if state, ok := conn.(tlsState); ok {
		return secureConn{c, state}, nil
	}
	return c, nil
}

// tlsState is how an HTTP server recognizes a connection with TLS.
type tlsState interface{ ConnectionState() tls.ConnectionState }

type secureConn struct {
	*Conn
	tlsState
}

// Conn is a connection of an HTTP server on which a stream can send several events with one write. The server alone can't: it
// only ends a chunk when it flushes. Only one goroutine may write at a time.
type Conn struct {
	net.Conn

	// more is set while another event follows at once.
	more bool
	held *bytes.Buffer // from buffers; nil if nothing is held
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if !c.more && c.held == nil {
		return c.Conn.Write(p)
	}
	if c.held == nil {
		c.held, _ = buffers.Get().(*bytes.Buffer)
		c.held.Reset()
	}
	if c.held.Write(p); c.more && c.held.Len() < pieceSize {
		return len(p), nil
	}
	all := c.held
	c.held = nil
	defer buffers.Put(all)
	if _, err := c.Conn.Write(all.Bytes()); err != nil {
		return 0, err
	}
	return len(p), nil
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// CloseWrite calls CloseWrite on the underlying connection, if it has that method.
func (c *Conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

type connKey struct{}

// ConnContext is the http.Server.ConnContext function for a server that uses a Listener.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(secureConn); ok {
		c = secure.Conn
	}
	return context.WithValue(ctx, connKey{}, c)
}

// connOf returns a request's connection, or an unused one if it's of another type.
func connOf(ctx context.Context) *Conn {
	if c, ok := ctx.Value(connKey{}).(*Conn); ok {
		return c
	}
	return &Conn{}
}
