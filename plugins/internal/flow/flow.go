//go:build linux

// Package flow deletes the conntrack entries (flows) that a forwarded port has redirected. The kernel consults the firewall only
// for a flow's first packet. So when a port gets a new owner, leftover flows would keep sending clients to the old owner's address.
//
// It imports only the SDK, internal/turn, mdlayher/netlink and golang.org/x/sys/unix.
package flow

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Numbers from the kernel's nfnetlink_conntrack.h and nf_conntrack_common.h.
const (
	getFlows   = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	deleteFlow = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	flowOriginal, flowReply, flowStatus = 1, 2, 3 // attributes of a flow
	tupleAddresses, tupleProtocol       = 1, 2    // attributes of flowOriginal and flowReply
	sourceIPv4, sourceIPv6              = 1, 3    // in tupleAddresses
	destinationIPv4                     = 2       // in tupleAddresses
	protocolNumber, destinationPort     = 1, 3    // in tupleProtocol
	statusRedirected                    = 1 << 5

	familyHeader = 4 // bytes before a message's attributes
)

// Flow is an entry in the kernel's conntrack table.
type Flow struct {
	// Client started the flow. Server is the address that answers, which can differ from the address that the client used.
	Client, Server netip.Addr
	// Destination is the address that the client connected to. It's set only for IPv4.
	Destination netip.Addr
	Protocol    uint8
	// Port is the port that the client connected to, or 0 if the protocol has no ports.
	Port       uint16
	Redirected bool
}

// Delete deletes the flows for which match returns true.
func Delete(match func(Flow) bool) error { return deleteListed(make([]byte, familyHeader), match) }

// DeleteRedirected deletes the redirected flows for which match returns true. It calls match with each flow's Port and Server.
func DeleteRedirected(match func(port uint64, to netip.Addr) bool) error {
	return deleteListed(onlyRedirected(), func(f Flow) bool { return f.Redirected && f.Port != 0 && match(uint64(f.Port), f.Server) })
}

// deleteListed sends a request that lists flows, and deletes the matching flows. A task can fill the kernel's table
// with hundreds of thousands of flows, so deleteListed keeps only a few in memory at a time.
func deleteListed(request []byte, match func(Flow) bool) error {
	var sockets [2]*netlink.Conn // one socket lists and one deletes, because a socket that is receiving a list can't take other replies
	for n := range sockets {
		socket, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{MessageBufferSize: 64 << 10})
		if err != nil {
			return fmt.Errorf("open a netlink socket: %w", err)
		}
		defer socket.Close() //nolint:errcheck // the kernel's replies report any failure
		sockets[n] = socket
	}
	list := netlink.Message{Header: netlink.Header{Type: getFlows, Flags: netlink.Request | netlink.Dump}, Data: request}
	if _, err := sockets[0].Send(list); err != nil {
		return err
	}
	var failed error // the first error; keep deleting, so that one container's flow can't block the others
	for flow, err := range sockets[0].ReceiveIter() {
		if err != nil {
			return errors.Join(err, failed)
		}
		if parsed, ok := parse(flow.Data); !ok || !match(parsed) {
			continue
		}
		flow.Header = netlink.Header{Type: deleteFlow, Flags: netlink.Request | netlink.Acknowledge}
		if _, err := sockets[1].Execute(flow); !errors.Is(err, unix.ENOENT) { // ENOENT means that the flow has just expired
			failed = cmp.Or(failed, err)
		}
	}
	return failed
}

// onlyRedirected returns the body of a request that lists the redirected flows. Old kernels ignore the filter, and list all flows.
func onlyRedirected() []byte {
	body := binary.NativeEndian.AppendUint16(make([]byte, familyHeader), unix.NLA_HDRLEN+4)
	body = binary.NativeEndian.AppendUint16(body, flowStatus)
	return binary.BigEndian.AppendUint32(body, statusRedirected)
}

// parse decodes a conntrack message. It returns false if the flow's status or addresses are missing.
func parse(message []byte) (Flow, bool) {
	all := message[familyHeader:]
	status, protocol := attribute(all, flowStatus), attribute(all, flowOriginal, tupleProtocol, protocolNumber)
	f := Flow{Client: source(all, flowOriginal), Server: source(all, flowReply)}
	if len(status) != 4 || len(protocol) != 1 || !f.Server.IsValid() {
		return Flow{}, false
	}
	f.Destination, _ = netip.AddrFromSlice(attribute(all, flowOriginal, tupleAddresses, destinationIPv4))
	f.Protocol, f.Redirected = protocol[0], binary.BigEndian.Uint32(status)&statusRedirected != 0
	if port := attribute(all, flowOriginal, tupleProtocol, destinationPort); len(port) == 2 {
		f.Port = binary.BigEndian.Uint16(port)
	}
	return f, true
}

func source(all []byte, direction uint16) netip.Addr {
	address, ok := netip.AddrFromSlice(attribute(all, direction, tupleAddresses, sourceIPv4))
	if !ok {
		address, _ = netip.AddrFromSlice(attribute(all, direction, tupleAddresses, sourceIPv6))
	}
	return address
}

// attribute returns the value of a nested netlink attribute, or nil if it's missing.
func attribute(b []byte, path ...uint16) []byte {
	for len(path) > 0 {
		if len(b) < unix.NLA_HDRLEN {
			return nil
		}
		size, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])&^unix.NLA_F_NESTED
		switch {
		case size < unix.NLA_HDRLEN || size > len(b):
			return nil
		case kind == path[0]:
			b, path = b[unix.NLA_HDRLEN:size], path[1:]
		default:
			b = b[min(len(b), (size+unix.NLA_ALIGNTO-1)&^(unix.NLA_ALIGNTO-1)):]
		}
	}
	return b
}
