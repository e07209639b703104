package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// RefuseFiles keeps a Unix socket's clients from sending file descriptors. The kernel would close them in our reading
// thread, which blocks forever on a pipe that a task has locked. Kernels before 6.16 lack the option.
func RefuseFiles(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) })
}
