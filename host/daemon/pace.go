package daemon

import (
	"net"
	"runtime"

	"github.com/mezzo-cluster/mezzo/internal/strangers"
)

// pacer limits how many TLS handshakes of a listener use or wait for a CPU. Go runs goroutines in turn, so Raft's heartbeats
// would otherwise wait behind thousands of handshakes. A handshake that waits for its client doesn't count.
type pacer chan struct{}

func newPacer() pacer { return make(pacer, 8*runtime.GOMAXPROCS(0)) }

// pacedListener accepts connections only as fast as their handshakes proceed. The rest stay in the kernel's queue, where they
// have no deadline yet. The caller must call endPacing after each handshake.
type pacedListener struct {
	net.Listener

	pacer pacer
}

// Accept implements net.Listener.
func (l pacedListener) Accept() (net.Conn, error) {
	l.pacer <- struct{}{}
	<-l.pacer
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &pacedConn{Conn: conn, pacer: l.pacer}, nil
}

// pacedConn holds a slot of its pacer from the end of a Read until the next Read or Write. Until endPacing, only one goroutine
// may read and write.
type pacedConn struct {
	net.Conn

	pacer pacer // nil after the handshake
	holds bool
}

// NetConn returns the connection below.
func (c *pacedConn) NetConn() net.Conn { return c.Conn }

// Read implements net.Conn.
func (c *pacedConn) Read(b []byte) (int, error) {
	c.release()
	n, err := c.Conn.Read(b)
	if c.pacer != nil && err == nil {
		c.pacer <- struct{}{}
		c.holds = true
		runtime.Gosched() // other work goes first, and other handshakes move from Go's queue to the pacer's
	}
	return n, err
}

// Write implements net.Conn.
func (c *pacedConn) Write(b []byte) (int, error) {
	c.release()
	return c.Conn.Write(b)
}

func (c *pacedConn) release() {
	if c.holds {
		c.holds = false
		<-c.pacer
	}
}

// EndHandshake implements peer.Limited.
func (c *pacedConn) EndHandshake(trusted bool) {
	if endPacing(c); trusted {
		strangers.Trust(c)
	}
}

// endPacing lets a connection run freely, if it's from a pacedListener.
func endPacing(conn net.Conn) {
	if c, ok := conn.(*pacedConn); ok {
		c.release()
		c.pacer = nil
	}
}
