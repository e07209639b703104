package listener

import (
	"errors"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// KeepPort binds a new socket to an address that other sockets of this user can be bound to as well.
func KeepPort(to *net.TCPAddr) (*os.File, error) {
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

// keepPortOf binds a new socket to the address of another one.
func keepPortOf(other int) (_ *os.File, err error) {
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
