package listener

import (
	"context"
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
		kept, err = keepPortOf(fd)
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
	kept, err := KeepPort(to)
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
