package daemon

import (
	"errors"
	"net"

	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
)

const (
	// mostAhead limits each read below TLS, which would otherwise fill its buffers as far as they have ever grown.
	mostAhead = 8 << 10
	// mostWithoutText is more than the longest record. TLS would collect 256 KiB of a handshake message, even after the handshake.
	mostWithoutText = 20 << 10
)

var errNoText = errors.New("the client sends TLS messages without any data")

// meteredConn is a connection below TLS. It reports how much TLS has to keep of what it reads.
type meteredConn struct {
	net.Conn

	buffers endpoint.TLSBuffers
	pending int  // bytes read since TLS last returned data
	shaken  bool // the handshake is over
}

// NetConn returns the connection below.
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
