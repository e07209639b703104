package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// RefuseFiles keeps a Unix socket's clients from sending file descriptors. Otherwise, the kernel would close those descriptors
// in our reading thread, and closing a pipe that a task has locked blocks forever. RefuseFiles has no effect before Linux 6.16.
func RefuseFiles(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) })
}
