package daemon

import (
	"errors"
	"net"

	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
)

const (
	// mostAhead limits each read from the underlying connection. Otherwise, TLS would fill its buffers, however large they have grown.
	mostAhead = 8 << 10
	// mostWithoutText is how many bytes TLS may read without returning any data. It's more than the longest record. Without it, TLS would
	// buffer up to 256 KiB of a handshake message, even after the handshake.
	mostWithoutText = 20 << 10
)

var errNoText = errors.New("the client sends TLS messages without any data")

// meteredConn is the connection underneath a TLS connection. It tracks how many bytes TLS has read and must keep in memory.
type meteredConn struct {
	net.Conn

	buffers endpoint.TLSBuffers
	pending int  // bytes read since TLS last returned data
	shaken  bool // the handshake is over
}

// NetConn returns the underlying connection.
func (c *meteredConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *meteredConn) Read(b []byte) (int, error) {
	if c.shaken && c.pending > mostWithoutText {
		return 0, errNoText
	}
	n, err := c.Conn.Read(b[:min(len(b), mostAhead)])
	c.pending += n
	if full := c.buffers.Hold(c.pending); full != nil {
		return 0, full
	}
	return n, err
}

// delivered must be called when TLS has finished the handshake, or has returned data. c may be nil.
func (c *meteredConn) delivered() {
	if c != nil {
		c.pending, c.shaken = 0, true
	}
}
