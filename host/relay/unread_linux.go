package relay

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/containerizer/initproto"
)

// hasUnread reports whether the client has left more than a short response unread.
func hasUnread(c *net.UnixConn) (has bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ) //nolint:gosec // a descriptor
			has = err == nil && n > initproto.FreeUnread
		})
	}
	return has
}
