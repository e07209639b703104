package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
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
		return withDescriptor(c, sharePort)
	}}
	return config.Listen(context.Background(), "tcp", address)
}

// keepPort returns a socket that is bound to a listener's address and doesn't listen. While some process has it, only this user
// can listen there. It returns nil where the user can't be relied on.
func keepPort(l net.Listener) (*os.File, error) {
	listener, ok := l.(*net.TCPListener)
	if os.Geteuid() != 0 || !ok {
		return nil, nil //nolint:nilnil // as said above
	}
	raw, err := listener.SyscallConn()
	if err != nil {
		return nil, err
	}
	var kept *os.File
	err = withDescriptor(raw, func(fd int) (err error) {
		kept, err = bindLike(fd)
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
	kept, err := bindShared(to)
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

// bindShared binds a new socket to an address that other sockets of this user can be bound to as well.
func bindShared(to *net.TCPAddr) (*os.File, error) {
	domain, at := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: to.Port, Addr: [16]byte(to.IP.To16())})
	if ip := to.IP.To4(); ip != nil {
		domain, at = unix.AF_INET, &unix.SockaddrInet4{Port: to.Port, Addr: [4]byte(ip)}
	}
	fd, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := bindToKeep(fd, at); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "kept port"), nil //nolint:gosec // a descriptor
}

// bindLike binds a new socket to the address of another one.
func bindLike(other int) (_ *os.File, err error) {
	domain, err := unix.GetsockoptInt(other, unix.SOL_SOCKET, unix.SO_DOMAIN)
	if err != nil {
		return nil, err
	}
	address, err := unix.Getsockname(other)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	kept := os.NewFile(uintptr(fd), "kept port") //nolint:gosec // a descriptor
	defer func() {
		if err != nil {
			_ = kept.Close()
		}
	}()
	if domain == unix.AF_INET6 {
		only, err := unix.GetsockoptInt(other, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY)
		if err != nil {
			return nil, err
		}
		if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, only); err != nil {
			return nil, err
		}
	}
	return kept, bindToKeep(fd, address)
}

// bindToKeep binds a socket so that only this user can listen at the address. It needs SO_REUSEADDR while connections of an earlier
// server linger. But afterwards, that option would let anybody listen.
func bindToKeep(fd int, address unix.Sockaddr) error {
	reuse := func(on int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, on) }
	return errors.Join(sharePort(fd), reuse(1), unix.Bind(fd, address), reuse(0))
}

// sharePort lets other sockets of the same user be bound to the same port.
func sharePort(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) }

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
