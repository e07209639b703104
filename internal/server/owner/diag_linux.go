package owner

import (
	"encoding/binary"
	"net"
	"strconv"
	"syscall"
)

// socketID is the kernel's inet_diag_sockid.
type socketID struct {
	FromPort, ToPort [2]byte // big-endian
	From, To         [16]byte
	Interface        uint32
	Cookie           [2]uint32
}

// diagRequest is a netlink message with an inet_diag_req_v2.
type diagRequest struct {
	Header           syscall.NlMsghdr
	Family, Protocol uint8
	_                [6]byte
	ID               socketID
}

// diagAnswer is a netlink message with an inet_diag_msg.
type diagAnswer struct {
	Header     syscall.NlMsghdr
	_, State   uint8
	_          [2]byte
	ID         socketID
	_          [3]uint32
	UID, Inode uint32
}

const sockDiagByFamily, noCookie, stateSynSent = 20, 1<<32 - 1, 2

// askKernel looks up a connected socket with sock_diag. Unlike /proc, that doesn't walk the kernel's whole table.
func askKernel(from, to *net.TCPAddr) (_ socket, found bool) {
	request := requestFor(from, to)
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_RAW|syscall.SOCK_CLOEXEC, syscall.NETLINK_INET_DIAG)
	if err != nil {
		return socket{}, false
	}
	defer syscall.Close(fd) //nolint:errcheck // nothing is buffered

	message, _ := binary.Append(nil, binary.NativeEndian, request) // can't fail: only plain values
	if _, err := syscall.Write(fd, message); err != nil {
		return socket{}, false
	}
	var answer diagAnswer
	buffer := make([]byte, binary.Size(answer))
	_, sender, _ := syscall.Recvfrom(fd, buffer, syscall.MSG_DONTWAIT) // the kernel answers during the write
	if s, ok := sender.(*syscall.SockaddrNetlink); !ok || s.Pid != 0 {
		return socket{}, false
	}
	_, _ = binary.Decode(buffer, binary.NativeEndian, &answer)
	// If there is no such connection, the kernel answers with the socket that listens on the port. That one has no ToPort.
	isClient := answer.Header.Type == sockDiagByFamily && answer.ID.ToPort == request.ID.ToPort
	found = isClient && answer.Inode != 0 && answer.State != stateSynSent
	return socket{strconv.FormatUint(uint64(answer.UID), 10), strconv.FormatUint(uint64(answer.Inode), 10)}, found
}

func requestFor(from, to *net.TCPAddr) diagRequest {
	// AF_INET6 also finds IPv4 sockets, by their mapped addresses.
	r := diagRequest{Family: syscall.AF_INET6, Protocol: syscall.IPPROTO_TCP}
	r.Header = syscall.NlMsghdr{Len: uint32(binary.Size(r)), Type: sockDiagByFamily, Flags: syscall.NLM_F_REQUEST} //nolint:gosec // small
	r.ID = socketID{From: from.AddrPort().Addr().As16(), To: to.AddrPort().Addr().As16(), Cookie: [2]uint32{noCookie, noCookie}}
	binary.BigEndian.PutUint16(r.ID.FromPort[:], from.AddrPort().Port())
	binary.BigEndian.PutUint16(r.ID.ToPort[:], to.AddrPort().Port())
	return r
}
