package strangers

import (
	"context"
	"net"
	"sync/atomic"
)

// Source returns who has opened a connection, as far as a server can tell without credentials. That's the client's host, or the source that a
// Queue has identified.
func Source(c net.Conn) string {
	if a, ok := c.RemoteAddr().(sourceAddr); ok {
		return a.source
	}
	host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
	return host
}

// requestSource is like Source, but takes a context from ConnContext. It returns "" for other contexts.
func requestSource(ctx context.Context) string {
	if c, ok := ctx.Value(connKey{}).(net.Conn); ok {
		return Source(c)
	}
	return ""
}

// sourceAddr carries what a Queue knows about a connection, because every wrapper around a connection forwards RemoteAddr.
type sourceAddr struct {
	*net.TCPAddr

	source string
	socket *net.TCPConn
	crowds *crowds
	// unknown is true if a Limit has accepted the connection and nobody has called Trust yet.
	unknown *atomic.Bool
}
