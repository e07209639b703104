package listener

import (
	"net"

	"golang.org/x/sys/unix"
)

// mostUnsent is how many bytes can wait in the kernel for a client that doesn't read. Data in flight doesn't count, so fast clients stay fast.
const mostUnsent = 32 << 10

// limitUnsent keeps an unread response from using 4 MB of kernel memory, which the gate can't count. It's best effort.
func limitUnsent(c net.Conn) {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if raw, err := tcp.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, mostUnsent) //nolint:gosec // a descriptor
		})
	}
}
