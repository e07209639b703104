package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// RefuseFiles keeps clients of a Unix socket from sending file descriptors. The kernel closes them in the reading
// thread, which blocks forever if one is a pipe that a task has locked. Kernels before 6.16 lack the option.
func RefuseFiles(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) })
}
