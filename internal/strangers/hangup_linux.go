package strangers

import (
	"encoding/binary"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// isAbandoned reports whether the other end is gone, or has stopped sending for good and left unread bytes. closing says that the client
// has hung up, but the hangup hasn't arrived yet; see closingClients.
func isAbandoned(c net.Conn, closing bool) (gone bool) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			asked := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP | unix.POLLPRI}} //nolint:gosec // a descriptor
			_, _ = unix.Poll(asked, 0)                                                     // it's interrupted only if there is nothing to report
			if asked[0].Revents&unix.POLLRDHUP == 0 {
				gone = closing
				return
			}
			unread, err := unix.IoctlGetUint32(int(fd), unix.SIOCINQ)                            //nolint:gosec // a descriptor
			gone = unread > 0 || err != nil || asked[0].Revents&(unix.POLLHUP|unix.POLLPRI) != 0 // the count stops at an urgent byte
		})
	}
	return gone
}

// closingClients returns the connections to a port whose clients are on this machine and have hung up, but still have bytes to send. The
// server can't tell, because the hangup comes after those bytes. It returns nothing if the kernel doesn't say; see sock_diag(7).
func closingClients(port uint16) map[ends]bool {
	if port == 0 {
		return nil
	}
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil
	}
	defer unix.Close(fd) //nolint:errcheck // only used for queries
	found := map[ends]bool{}
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		if _, err := unix.Write(fd, closingRequest(family, port)); err == nil {
			readClosing(fd, found)
		}
	}
	return found
}

// diagRequest returns a struct nlmsghdr with a struct inet_diag_req_v2 for TCP.
func diagRequest(family byte, flags uint16) []byte {
	const size = unix.SizeofNlMsghdr + 56
	b := make([]byte, size)
	binary.NativeEndian.PutUint32(b, size)
	binary.NativeEndian.PutUint16(b[4:], unix.SOCK_DIAG_BY_FAMILY)
	binary.NativeEndian.PutUint16(b[6:], unix.NLM_F_REQUEST|flags)
	b[unix.SizeofNlMsghdr], b[unix.SizeofNlMsghdr+1] = family, unix.IPPROTO_TCP
	return b
}

// closingRequest asks for all sockets that are connected to a port and have begun to close.
func closingRequest(family byte, port uint16) []byte {
	const finWait1 = 4
	b := diagRequest(family, unix.NLM_F_DUMP)
	request := b[unix.SizeofNlMsghdr:]
	binary.NativeEndian.PutUint32(request[4:], 1<<finWait1)
	binary.BigEndian.PutUint16(request[10:], port)
	return b
}

// readClosing reads the answers to a closingRequest. Each is a struct inet_diag_msg.
func readClosing(fd int, found map[ends]bool) {
	for b := make([]byte, 32<<10); ; {
		n, _, err := unix.Recvfrom(fd, b, unix.MSG_DONTWAIT) // the kernel answers during the calls
		if err != nil {
			return
		}
		messages, _ := syscall.ParseNetlinkMessage(b[:n])
		for _, m := range messages {
			if m.Header.Type != unix.SOCK_DIAG_BY_FAMILY {
				return
			}
			end := func(address, port int) netip.AddrPort {
				ip := netip.AddrFrom16([16]byte(m.Data[address:])).Unmap()
				if m.Data[0] == unix.AF_INET {
					ip = netip.AddrFrom4([4]byte(m.Data[address:]))
				}
				return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(m.Data[port:]))
			}
			found[ends{end(8, 4), end(24, 6)}] = true
		}
	}
}
