package strangers

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

type sourceConn struct {
	*net.TCPConn

	from sourceAddr
	fast *fastLanes

	writing sync.Mutex // protects the rest
	unacked int        // at least as much as the client has yet to acknowledge; not updated while settled
	settled bool       // it has a fast lane, needs none, or has a send buffer of a fixed size
}

// wrap sets the Source of a TCP connection, and limits its buffers.
func (q *queue) wrap(c net.Conn, source string) net.Conn {
	tcp, _ := c.(*net.TCPConn)
	from, _ := c.RemoteAddr().(*net.TCPAddr)
	limitBuffers(tcp, q.bulk)
	return &sourceConn{TCPConn: tcp, from: sourceAddr{from, source, tcp, q.crowds, new(atomic.Bool)}, fast: &q.fast, settled: q.bulk}
}

// RemoteAddr implements net.Conn.
func (c *sourceConn) RemoteAddr() net.Addr { return c.from }

// endsOf returns the addresses of a connection, or false if it was reset.
func endsOf(fd int) (_ ends, connected bool) {
	client, err := syscall.Getpeername(fd)
	if err != nil {
		return ends{}, false
	}
	server, _ := syscall.Getsockname(fd)
	convert := func(a syscall.Sockaddr) (at netip.AddrPort) {
		switch a := a.(type) {
		case *syscall.SockaddrInet4:
			at = netip.AddrPortFrom(netip.AddrFrom4(a.Addr), uint16(a.Port)) //nolint:gosec // a port
		case *syscall.SockaddrInet6:
			at = netip.AddrPortFrom(netip.AddrFrom16(a.Addr).Unmap(), uint16(a.Port)) //nolint:gosec // a port
		}
		return at
	}
	return ends{convert(client), convert(server)}, true
}

// isRemote reports whether the client is on another machine. A local one can connect from one of the machine's addresses to another.
func (c ends) isRemote(own map[netip.Addr]bool) bool {
	client, server := c.client.Addr(), c.server.Addr()
	return !client.IsLoopback() && !server.IsLoopback() && client != server && !own[client.WithZone("")]
}

// sources returns the Source of each connection. A local client can use any local address, so its user is the source instead. Root
// and this process's user have no reason to cheat, so they're still identified by address.
func (o *owners) sources(conns ...ends) []string {
	own := o.addresses.get()
	uids := o.users(slices.DeleteFunc(slices.Clone(conns), func(c ends) bool { return c.isRemote(own) }))
	sources := make([]string, len(conns))
	for i, c := range conns {
		uid := unknownUser
		if !c.isRemote(own) && uids != nil {
			uid, uids = uids[0], uids[1:]
		}
		switch {
		case c.isRemote(own) || uid == 0 || uid == o.self:
			sources[i] = remoteSource(c.client.Addr())
		case uid == unknownUser:
			sources[i] = "unknown user"
		default:
			sources[i] = userSource(uid)
		}
	}
	return sources
}

// perGroup is how many sources an IPv6 /64 or a block of user IDs has.
const perGroup = 32

// userSource returns the Source of a user. Above the ordinary IDs, one client can have a whole block: a user's subordinate IDs (see subuid(5)),
// or those of a container's user namespace. Directory services give such IDs to accounts, too, so a block has a few sources, like an IPv6 /64.
func userSource(uid int) string {
	const block = 1 << 16
	if uid < block {
		return "user " + strconv.Itoa(uid)
	}
	return "users from " + strconv.Itoa(uid-uid%block) + " part " + strconv.Itoa(uid%perGroup)
}

// remoteSource returns the Source of an address. The addresses of an IPv6 /64 share a few sources. With a source per address, one machine
// could take all turns. With a single source, one machine could delay its whole network. Consecutive addresses get different sources, no
// matter which byte they differ in.
func remoteSource(ip netip.Addr) string {
	if ip.Is4() {
		return ip.String()
	}
	var sum byte
	for _, b := range ip.AsSlice() {
		sum += b
	}
	network, _ := ip.Prefix(64) // it's IPv6
	return network.String() + " part " + strconv.Itoa(int(sum%perGroup))
}

// queryUser returns the owner of a client's socket, or unknownUser if the client has closed it.
func queryUser(fd int, c ends) int {
	family := byte(unix.AF_INET6)
	if c.client.Addr().Is4() {
		family = unix.AF_INET
	}
	b := diagRequest(family, 0)
	id := b[unix.SizeofNlMsghdr+8:] // struct inet_diag_sockid
	binary.BigEndian.PutUint16(id, c.client.Port())
	binary.BigEndian.PutUint16(id[2:], c.server.Port())
	copy(id[4:], c.client.Addr().AsSlice())
	copy(id[20:], c.server.Addr().AsSlice())
	binary.NativeEndian.PutUint64(id[40:], 1<<64-1) // any cookie
	if _, err := unix.Write(fd, b); err != nil {
		return unknownUser
	}
	var answer [unix.SizeofNlMsghdr + 72]byte // the kernel drops what follows struct inet_diag_msg
	n, _ := unix.Read(fd, answer[:])
	if n < len(answer) || binary.NativeEndian.Uint16(answer[4:]) != unix.SOCK_DIAG_BY_FAMILY {
		return unknownUser
	}
	found := answer[unix.SizeofNlMsghdr:]
	if inode := binary.NativeEndian.Uint32(found[68:]); inode == 0 {
		return unknownUser // a closed socket has none, and may appear to belong to root
	}
	return int(binary.NativeEndian.Uint32(found[64:]))
}
