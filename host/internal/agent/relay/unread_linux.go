package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// freeUnread is how many bytes of the kernel's memory a client can leave unread in a closed connection before that counts toward a
// limit. It's enough for a short response, and less than the client's own socket uses.
const freeUnread = 2 << 10

// hasUnread reports whether the client of a Unix socket has left more than a short response unread.
func hasUnread(c syscall.Conn) (has bool) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			n, err := unix.IoctlGetUint32(int(fd), unix.SIOCOUTQ) //nolint:gosec // a descriptor
			has = err == nil && n > freeUnread
		})
	}
	return has
}
