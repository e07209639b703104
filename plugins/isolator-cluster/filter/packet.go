//go:build linux

package filter

import (
	"encoding/binary"
	"math"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

const ordinaryPort = 49999

// packet is the first packet of a flow. A zero value in a field means that the field is unknown.
type packet struct {
	in, out             string
	source, destination netip.Addr
	protocol            byte
	port                uint16
	state, status       uint32 // conntrack's state and status bits
}

// load returns the register's value after the expression e, given its value before e. It returns nil if the result is unknown.
func (p packet) load(e expr.Any, before []byte) []byte {
	switch e := e.(type) {
	case *expr.Cmp: // keep the value, because a range check can be two comparisons in a row
		return before
	case *expr.Meta:
		if e.Key == expr.MetaKeyIIF {
			return deviceIndex(p.in)
		}
		return ifKnown(map[expr.MetaKey][]byte{
			expr.MetaKeyIIFNAME: []byte(deviceKey(p.in)), expr.MetaKeyOIFNAME: []byte(deviceKey(p.out)),
			expr.MetaKeyL4PROTO: {p.protocol}, expr.MetaKeyNFPROTO: {unix.NFPROTO_IPV4},
		}[e.Key])
	case *expr.Ct:
		return ifKnown(map[expr.CtKey][]byte{expr.CtKeySTATE: number(p.state), expr.CtKeySTATUS: number(p.status)}[e.Key])
	case *expr.Payload:
		return p.readHeader(e)
	case *expr.Bitwise:
		if len(before) < len(e.Mask) || len(e.Mask) != len(e.Xor) {
			return nil
		}
		after := make([]byte, len(e.Mask))
		for n := range after {
			after[n] = before[n]&e.Mask[n] ^ e.Xor[n]
		}
		return after
	}
	return nil
}

func (p packet) readHeader(e *expr.Payload) []byte {
	const protocolOffset, destinationOffset, portOffset = 9, 16, 2
	if e.Base == expr.PayloadBaseTransportHeader && p.port == 0 {
		return nil
	}
	value := ifKnown(map[expr.PayloadBase]map[uint32][]byte{
		expr.PayloadBaseNetworkHeader: {
			protocolOffset: {p.protocol}, sourceOffset: p.source.AsSlice(), destinationOffset: p.destination.AsSlice(),
		},
		expr.PayloadBaseTransportHeader: {0: append(portBytes(ordinaryPort), portBytes(p.port)...), portOffset: portBytes(p.port)},
	}[e.Base][e.Offset])
	if len(value) < int(e.Len) {
		return nil
	}
	return value[:e.Len]
}

// deviceIndex returns a device's index. Our own devices come and go, so they get an index that no rule can match.
func deviceIndex(name string) []byte {
	if isOurDevice(name) {
		return number(math.MaxInt32)
	}
	if link, err := netlink.LinkByName(name); err == nil {
		return number(uint32(link.Attrs().Index)) //nolint:gosec // it's positive
	}
	return nil
}

func ifKnown(value []byte) []byte {
	if slices.ContainsFunc(value, func(b byte) bool { return b != 0 }) {
		return value
	}
	return nil
}

// matchesExtension evaluates the iptables match extensions that firewalls use to open ports.
func (p packet) matchesExtension(m *expr.Match) (matches, known bool) {
	switch info := m.Info.(type) {
	case *xt.Comment:
		return true, true
	case *xt.Tcp:
		return p.matchesPorts(info.SrcPorts, info.DstPorts, info.InvFlags == 0 && info.FlagsMask == 0)
	case *xt.Udp:
		return p.matchesPorts(info.SrcPorts, info.DstPorts, info.InvFlags == 0)
	case *xt.ConntrackMtinfo3:
		const redirected = 1 << 7 // the state DNAT
		onlyState := xt.ConntrackFlags(info.MatchFlags)&^xt.ConntrackStateAlias == xt.ConntrackState && info.StateMask < redirected
		return uint32(info.StateMask)&p.state != 0, onlyState && info.InvertFlags == 0 && p.state != 0
	case *xt.Unknown:
		if m.Name == "multiport" && p.port != 0 {
			return p.matchesPortList(*info)
		}
	}
	return false, false
}

// matchesPorts checks the packet's ports against an iptables extension's port ranges. Set plain if those ranges are the
// extension's only conditions and aren't inverted. If plain is false, the result is unknown.
func (p packet) matchesPorts(sources, destinations [2]uint16, plain bool) (matches, known bool) {
	within := destinations[0] <= p.port && p.port <= destinations[1]
	return within && sources[0] <= ordinaryPort && ordinaryPort <= sources[1], plain && p.port != 0
}

// matchesPortList evaluates a multiport extension. The info argument holds the kernel's struct xt_multiport_v1.
func (p packet) matchesPortList(info []byte) (matches, known bool) {
	const destinations, ports, startsRange, inverted = 1, 2, 32, 47 // destinations is a value of info[0]; the others are offsets in info
	if len(info) <= inverted || info[0] != destinations {
		return false, false
	}
	for n := 0; n < int(info[1]); n++ {
		first := binary.NativeEndian.Uint16(info[ports+2*n:])
		if info[startsRange+n] != 0 {
			n++
		}
		matches = matches || first <= p.port && p.port <= binary.NativeEndian.Uint16(info[ports+2*n:])
	}
	return matches == (info[inverted] == 0), true
}
