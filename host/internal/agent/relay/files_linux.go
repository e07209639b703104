package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// RefuseFiles keeps clients of a Unix socket from sending descriptors. The kernel closes those in the thread that reads, which blocks
// forever if one is a pipe that a task has locked. Kernels before 6.16 lack the option.
func RefuseFiles(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) })
}

// CanRefuseFiles reports whether RefuseFiles works on this kernel.
func CanRefuseFiles() bool {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // it was never used
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) == nil
}
