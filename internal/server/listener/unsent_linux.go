package listener

import (
	"net"

	"golang.org/x/sys/unix"
)

// mostUnsent limits the bytes that the kernel queues for a client. Data in flight doesn't count, so fast clients aren't slowed down.
const mostUnsent = 32 << 10

// limitUnsent tries to cap a socket's unsent data. Otherwise, an unread response could use 4 MB of kernel memory unknown to admit.Gate.
func limitUnsent(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, mostUnsent) //nolint:gosec // a descriptor fits in an int
		})
	}
}
