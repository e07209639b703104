//go:build unix

package netcheck

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/mezzo-cluster/mezzo/internal/container/initproto"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// HandOver opens a connection the way a TCP check does, and passes it to the Unix socket at r.HandOver. It doesn't use
// the checks' Budget, because the connection is for a user, and users must not be able to delay a tenant's checks.
func HandOver(ctx context.Context, r isolator.CheckRequest, enter func(syscall.RawConn) error) (none isolator.CheckResult, err error) {
	address, err := netip.ParseAddrPort(r.Address)
	if err != nil {
		return none, err
	}
	conn, err := dialIn(enter)(ctx, address)
	if err != nil {
		return resultOf(0, err)
	}
	defer conn.Close()
	raw, err := conn.(*net.TCPConn).SyscallConn() //nolint:forcetypeassert // dialIn uses TCP
	if err != nil {
		return none, err
	}
	agent, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: r.HandOver, Net: "unix"})
	if err != nil {
		return none, err
	}
	defer agent.Close()
	closed := raw.Control(func(fd uintptr) { _, _, err = agent.WriteMsgUnix([]byte{0}, syscall.UnixRights(int(fd)), nil) })
	return none, errors.Join(closed, err)
}

// Take returns the connection that HandOver has sent to a socket.
func Take(socket *os.File) (*net.TCPConn, error) {
	from, err := net.FileConn(socket)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	ancillary := make([]byte, initproto.FilesLen)
	_, length, _, _, err := from.(*net.UnixConn).ReadMsgUnix(make([]byte, 1), ancillary) //nolint:forcetypeassert // it's always a Unix socket
	for _, fd := range initproto.ParseFiles(ancillary[:length]) {
		file := os.NewFile(uintptr(fd), "connection")
		conn, err := net.FileConn(file)
		if tcp, ok := conn.(*net.TCPConn); file.Close() == nil && ok {
			return tcp, err
		}
	}
	return nil, errors.Join(errors.New("no connection was handed over"), err)
}
