package daemon

import (
	"context"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/listener"
)

// listenShared listens on an address that another socket of this user may have been bound to, but on which nobody listens. Only
// root can rely on that: its tasks run as others.
func listenShared(address string) (net.Listener, error) {
	if os.Geteuid() != 0 {
		return net.Listen("tcp", address)
	}
	if conn, err := net.DialTimeout("tcp", address, time.Second); err == nil {
		_ = conn.Close()
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: os.NewSyscallError("bind", unix.EADDRINUSE)}
	}
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return withDescriptor(c, listener.SharePort)
	}}
	return config.Listen(context.Background(), "tcp", address)
}

// keepPort returns a socket that is bound to a listener's address and doesn't listen. While some process has it, only this user
// can listen there. It returns nil where the user can't be relied on.
func keepPort(l net.Listener) (*os.File, error) {
	tcp, ok := l.(*net.TCPListener)
	if os.Geteuid() != 0 || !ok {
		return nil, nil //nolint:nilnil // as said above
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return nil, err
	}
	var kept *os.File
	err = withDescriptor(raw, func(fd int) (err error) {
		kept, err = listener.KeepPortOf(fd)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("keep the port %s: %w", l.Addr(), err)
	}
	return kept, nil
}

// keepMasterPort returns a socket that is bound to the address of a running master on this machine and doesn't listen. It
// returns nil if the master is on another machine or runs as another user, who couldn't listen there again.
func keepMasterPort(address string) (*os.File, *net.TCPAddr) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	to, err := net.ResolveTCPAddr("tcp", address)
	if err != nil {
		return nil, nil
	}
	kept, err := listener.KeepPort(to)
	if err != nil {
		return nil, nil
	}
	// If the master has ended in the meantime, the next one may run as another user.
	conn, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		_ = kept.Close()
		return nil, nil
	}
	_ = conn.Close()
	return kept, to
}

// withDescriptor calls f with a socket's descriptor.
func withDescriptor(c syscall.RawConn, f func(fd int) error) error {
	var inner error
	if err := c.Control(func(fd uintptr) { inner = f(int(fd)) }); err != nil { //nolint:gosec // a descriptor
		return err
	}
	return inner
}

// refuseFiles keeps clients of a Unix socket from sending descriptors. The kernel closes those in the thread that reads, which blocks
// forever if one is a pipe that a task has locked. Kernels before 6.16 lack the option.
func refuseFiles(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) })
}

// canRefuseFiles reports whether refuseFiles works on this kernel.
func canRefuseFiles() bool {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // it was never used
	return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PASSRIGHTS, 0) == nil
}
