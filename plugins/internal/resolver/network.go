//go:build linux

package resolver

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/sys/kernel"
	"github.com/mezzo-cluster/mezzo/internal/sys/proc"
)

// openNetwork opens the network namespace at path. It returns nil if that's the machine's own namespace.
func openNetwork(path string) (*os.File, error) {
	ours, err1 := os.Stat("/proc/self/ns/net")
	theirs, err2 := os.Stat(path)
	if err := errors.Join(err1, err2); err != nil || os.SameFile(ours, theirs) {
		return nil, err
	}
	return proc.OpenUnpolled(path, os.O_RDONLY, 0)
}

// inNetwork calls f on a throwaway thread in a network namespace. A nil namespace means the machine's network.
func inNetwork(namespace *os.File, f func() error) error {
	return kernel.OnOwnThread(func() (err error) {
		if namespace == nil {
			return f()
		}
		raw, _ := namespace.SyscallConn() // fails only for nil
		if closed := raw.Control(func(fd uintptr) { err = unix.Setns(int(fd), unix.CLONE_NEWNET) }); closed != nil || err != nil {
			return errors.Join(closed, err)
		}
		return f()
	})
}

// dial connects from the given network namespace, as the task's user. It creates only the socket in that namespace, and
// swaps it into the dialer. That way, no thread has to stay in the namespace while it waits for the connection.
func (c *container) dial(ctx context.Context, from *os.File, protocol string, to netip.AddrPort) (net.Conn, error) {
	family, kind := unix.AF_INET6, unix.SOCK_STREAM
	if to.Addr().Unmap().Is4() {
		family = unix.AF_INET
	}
	if protocol == "udp" {
		kind = unix.SOCK_DGRAM
	}
	replace := func(_, _ string, socket syscall.RawConn) error {
		return inNetwork(from, func() error {
			_ = unix.Setfsuid(int(c.UID)) // it never returns an error
			made, err := unix.Socket(family, kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				return err
			}
			closed := socket.Control(func(fd uintptr) { err = unix.Dup3(made, int(fd), unix.O_CLOEXEC) })
			return errors.Join(closed, err, unix.Close(made))
		})
	}
	return (&net.Dialer{Control: replace}).DialContext(ctx, protocol, to.String())
}

// gateway returns the container's IPv4 gateway, or nil if it has none. On a bridge network, the gateway is the machine.
func (c *container) gateway() (found net.IP) {
	_ = inNetwork(c.network, func() error { // on error, found stays nil
		thread, err := procfs.NewFS("/proc/thread-self")
		if err != nil {
			return err
		}
		routes, err := thread.NetRoute()
		for _, r := range routes {
			if r.Gateway != 0 && found == nil {
				found = binary.NativeEndian.AppendUint32(nil, r.Gateway)
			}
		}
		return err
	})
	return found
}
