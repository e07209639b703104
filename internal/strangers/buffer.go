package strangers

import "net"

// LimitOutgoing keeps the kernel's buffers small for a connection that a server has opened on a client's behalf. Otherwise, each stalled transfer
// would take megabytes, and a few hundred would use up the memory that the machine allows for all its connections.
func LimitOutgoing(c *net.TCPConn) {
	const size = 64 << 10                                // Linux doubles it
	_, _ = c.SetReadBuffer(size), c.SetWriteBuffer(size) // these fail only if the connection is gone
}
