package strangers

import (
	"net"

	"golang.org/x/sys/unix"
)

const (
	// mostUnsent is how many bytes can wait for a client that doesn't read before writes block. Data in flight doesn't count, so fast
	// clients stay fast.
	mostUnsent = 32 << 10
	// mostUnread is the size of the receive buffer. The kernel doubles it, which gives the size that it starts with anyway.
	mostUnread = 64 << 10
	// smallBacklog is how much data a closed socket may leave to the kernel.
	smallBacklog = 4 << 10
)

// limitBuffers keeps the kernel from growing a connection's buffers to many megabytes. A few hundred clients could otherwise use up the memory
// that the machine allows for all its connections: by not reading, or by sending a long body and then data that the server doesn't read.
//
// Go listens with Multipath TCP, whose connections don't inherit all options from their listener. Errors are ignored, because the
// connection works without the limits.
func limitBuffers(c *net.TCPConn) {
	_ = c.SetReadBuffer(mostUnread)
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, mostUnsent) //nolint:gosec // a descriptor
		})
	}
}

// hasBacklog reports whether the client is still connected, and has yet to take more than smallBacklog bytes. c may be nil.
func hasBacklog(c *net.TCPConn) (has bool) {
	if c == nil {
		return false
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ); err == nil && n > smallBacklog { //nolint:gosec // a descriptor
				_, err = unix.Getpeername(int(fd)) //nolint:gosec // as above
				has = err == nil                   // the count stays after a reset
			}
		})
	}
	return has
}
