//go:build linux

package filter

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// clause is a condition or an action of a rule. Clauses match what nft itself generates, so that "nft list ruleset" can show them.
type clause = []expr.Any

func rule(clauses ...clause) clause { return slices.Concat(clauses...) }

// field is something that a rule can read from a packet.
type field struct {
	size uint32
	load func(register uint32) clause
}

func meta(key expr.MetaKey, size uint32) field {
	return field{size, func(r uint32) clause { return clause{&expr.Meta{Key: key, Register: r}} }}
}

func header(base expr.PayloadBase, offset, size uint32) field {
	return field{size, func(r uint32) clause {
		return clause{&expr.Payload{Base: base, Offset: offset, Len: size, DestRegister: r}}
	}}
}

func tracked(key expr.CtKey) field {
	return field{4, func(r uint32) clause { return clause{&expr.Ct{Key: key, Register: r}} }}
}

const ttlOffset, checksumOffset, sourceOffset = 8, 10, 12 // in the header of IPv4

var (
	inDevice        = meta(expr.MetaKeyIIFNAME, unix.IFNAMSIZ)
	outDevice       = meta(expr.MetaKeyOIFNAME, unix.IFNAMSIZ)
	nextHop         = field{4, func(r uint32) clause { return clause{&expr.Rt{Key: expr.RtNexthop4, Register: r}} }}
	protocol        = meta(expr.MetaKeyL4PROTO, 1)
	packetMark      = meta(expr.MetaKeyMARK, 4)
	trafficClass    = meta(expr.MetaKeyCGROUP, 4)
	timeToLive      = header(expr.PayloadBaseNetworkHeader, ttlOffset, 1)
	source          = header(expr.PayloadBaseNetworkHeader, sourceOffset, 4)
	destination     = header(expr.PayloadBaseNetworkHeader, 16, 4)
	sourcePort      = header(expr.PayloadBaseTransportHeader, 0, 2)
	destinationPort = header(expr.PayloadBaseTransportHeader, 2, 2)
	tcpFlags        = header(expr.PayloadBaseTransportHeader, 13, 1)
	icmpType        = header(expr.PayloadBaseTransportHeader, 0, 1)
	// quotedDestination is the destination of the packet that an ICMP error is about.
	quotedDestination = header(expr.PayloadBaseTransportHeader, 8+16, 4)
	flowState         = tracked(expr.CtKeySTATE)
	flowStatus        = tracked(expr.CtKeySTATUS)
)

func (f field) compare(op expr.CmpOp, value []byte) clause {
	return append(f.load(1), &expr.Cmp{Op: op, Register: 1, Data: value})
}

func (f field) is(value ...byte) clause { return f.compare(expr.CmpOpEq, value) }

func (f field) startsWith(prefix string) clause { return f.is([]byte(prefix)...) }

func (f field) doesNotStartWith(prefix string) clause {
	return f.compare(expr.CmpOpNeq, []byte(prefix))
}

func (f field) masked(mask []byte) field {
	return field{f.size, func(r uint32) clause {
		return append(f.load(r), &expr.Bitwise{SourceRegister: r, DestRegister: r, Len: f.size, Mask: mask, Xor: make([]byte, f.size)})
	}}
}

func (f field) hasAny(bits []byte) clause {
	return f.masked(bits).compare(expr.CmpOpNeq, make([]byte, f.size))
}

// with returns a clause that loads the field's value, ORed with the given bits.
func (f field) with(bits []byte) clause {
	others := make([]byte, len(bits))
	for n, b := range bits {
		others[n] = ^b
	}
	return append(f.load(1), &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: f.size, Mask: others, Xor: bits})
}

func (f field) network(bits int) field { return f.masked(net.CIDRMask(bits, 32)) }

func (f field) within(p netip.Prefix) clause {
	return f.network(p.Bits()).compare(expr.CmpOpEq, p.Addr().AsSlice())
}

func (f field) outside(p netip.Prefix) clause {
	return f.network(p.Bits()).compare(expr.CmpOpNeq, p.Addr().AsSlice())
}

// loadAll loads the fields that make up a set's key. Each field starts at a new four-byte register.
func loadAll(fields []field) clause {
	loads, next := fields[0].load(1), unix.NFT_REG32_00+(fields[0].size+3)/4
	for _, f := range fields[1:] {
		loads = append(loads, f.load(next)...)
		next += (f.size + 3) / 4
	}
	return loads
}

func in(set setName, key ...field) clause {
	return append(loadAll(key), &expr.Lookup{SourceRegister: 1, SetName: string(set)})
}

// valueIn looks up a key in a map, and loads the value for the next clause. If the key is missing, the rule doesn't match.
func valueIn(set setName, key ...field) clause {
	return append(loadAll(key), &expr.Lookup{SourceRegister: 1, SetName: string(set), IsDestRegSet: true, DestRegister: 1})
}

func constant(register uint32, value []byte) clause {
	return clause{&expr.Immediate{Register: register, Data: value}}
}

func number(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func portBytes(port uint16) []byte { return binary.BigEndian.AppendUint16(nil, port) }

const (
	statusRedirected = 1 << 5 // IPS_DST_NAT
	flagSYN          = 2
	optionMSS        = 2
	icmpUnreachable  = 3
	portUnreachable  = 3 // a code of icmpUnreachable
)

var (
	isTCP           = protocol.is(unix.IPPROTO_TCP)
	isUDP           = protocol.is(unix.IPPROTO_UDP)
	isKnown         = flowState.hasAny(number(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED))
	isInvalid       = flowState.hasAny(number(expr.CtStateBitINVALID))
	isRedirected    = flowStatus.hasAny(number(statusRedirected))
	isNotRedirected = flowStatus.masked(number(statusRedirected)).is(number(0)...)
	isForMachine    = clause{
		&expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true},
		&expr.Cmp{Register: 1, Data: number(unix.RTN_LOCAL)},
	}

	accept             = clause{&expr.Verdict{Kind: expr.VerdictAccept}}
	drop               = clause{&expr.Verdict{Kind: expr.VerdictDrop}}
	returnToCaller     = clause{&expr.Verdict{Kind: expr.VerdictReturn}}
	resetTCP           = clause{&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}}
	rejectPort         = clause{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}}
	masqueradeRandomly = clause{&expr.Masq{FullyRandom: true}}
	setPacketMark      = clause{&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1}}
	setSource          = clause{&expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: sourceOffset, Len: 4,
		CsumType: expr.CsumTypeInet, CsumOffset: checksumOffset,
	}}
	// redirect sends a flow to the address and port that the previous clause loaded.
	redirect = clause{&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: unix.NFT_REG32_01}}
	clampMSS = clause{
		&expr.Rt{Register: 1, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: 1, DestRegister: 1, Op: expr.ByteorderHton, Len: 2, Size: 2},
		&expr.Exthdr{SourceRegister: 1, Op: expr.ExthdrOpTcpopt, Type: optionMSS, Offset: 2, Len: 2},
	}
)

func goTo(chain string) clause { return clause{&expr.Verdict{Kind: expr.VerdictGoto, Chain: chain}} }

func jumpTo(chain string) clause { return clause{&expr.Verdict{Kind: expr.VerdictJump, Chain: chain}} }

// setTTL sets a packet's TTL. It also rewrites the next byte unchanged, because checksum updates work on 16-bit words.
func setTTL(ttl byte) clause {
	return append(header(expr.PayloadBaseNetworkHeader, ttlOffset, 2).load(1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 2, Mask: []byte{0, 0xff}, Xor: []byte{ttl, 0}},
		&expr.Payload{
			OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: ttlOffset, Len: 2,
			CsumType: expr.CsumTypeInet, CsumOffset: checksumOffset,
		})
}

func inCgroup(c cgroup) clause {
	return clause{
		&expr.Socket{Key: expr.SocketKeyCgroupv2, Level: c.level, Register: 1},
		&expr.Cmp{Register: 1, Data: binary.NativeEndian.AppendUint64(nil, c.id)},
	}
}

type portRange struct{ first, last uint16 }

func (f field) among(ports portRange) clause {
	return f.between(portBytes(ports.first), portBytes(ports.last))
}

func (f field) between(first, last []byte) clause {
	return append(f.load(1), &expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: first, ToData: last})
}

// translateSource sets a flow's source address. The source port is kept if it's free and in the range, or else picked from the range.
func translateSource(address netip.Addr, ports portRange) clause {
	return rule(constant(1, address.AsSlice()), constant(2, portBytes(ports.first)), constant(3, portBytes(ports.last)),
		clause{&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2, RegProtoMax: 3}})
}

func replaceSource(address netip.Addr) clause {
	return append(constant(1, address.AsSlice()), &expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1})
}

// chain is a chain with its rules. A chain without a hook is only reached by jumps.
type chain struct {
	name     string
	kind     nftables.ChainType
	hook     *nftables.ChainHook
	priority nftables.ChainPriority
	rules    []clause
}
