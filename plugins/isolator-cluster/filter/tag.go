//go:build linux

package filter

import (
	"encoding/binary"
	"math"
	"net/netip"

	"github.com/google/nftables/expr"

	"github.com/mezzo-cluster/mezzo/plugins/internal/lease"
)

// A container's flow to another agent's address is masqueraded, so the receiving agent can't see the container's team.
// The sending agent therefore writes a tag (part of the container's address) into the IP ID field of the flow's first
// packet, and marks the packet with a special TTL. Tasks can't forge a tag, because their agent overwrites the TTL.
// Outside clients could, but they'd gain nothing, because they don't need a tag.
//
// The receiving agent decides whether to admit the flow, so other agents don't need an up-to-date list of who owns which port.

const (
	// taggedTTL is the initial TTL of tagged packets. It's high enough that they still arrive with a TTL above taskTTL.
	taggedTTL = 192
	// maxTagged is the size of the largest packet that gets a tag. A larger packet might be fragmented, which needs the IP ID field.
	maxTagged = 1280
	// tagShift is how many low bits of an address a tag skips. The next 16 bits are enough to distinguish all blocks in a /12.
	tagShift = 4

	lengthOffset, identificationOffset = 2, 4 // in the header of IPv4
)

var (
	packetLength   = header(expr.PayloadBaseNetworkHeader, lengthOffset, 2)
	identification = header(expr.PayloadBaseNetworkHeader, identificationOffset, 2)

	isNew             = flowState.hasAny(number(expr.CtStateBitNEW))
	clearPacketMark   = rule(constant(1, number(0)), setPacketMark)
	setIdentification = clause{&expr.Payload{
		OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: identificationOffset, Len: 2,
		CsumType: expr.CsumTypeInet, CsumOffset: checksumOffset,
	}}
)

// tagsOf returns the packet tags that identify a block of addresses, as nftables set keys. A block too small for its own tag gets nil.
func tagsOf(block netip.Prefix) (tags []string) {
	first := binary.BigEndian.Uint32(block.Masked().Addr().AsSlice())
	for offset := 0; offset+1<<tagShift <= lease.Size(block); offset += 1 << tagShift {
		tags = append(tags, string(number((first+uint32(offset))>>tagShift&math.MaxUint16))) //nolint:gosec // blocks are small
	}
	return tags
}

// addTags maps each tag to its group. A tag that several groups share maps to no group.
func (l *leases) addTags(blocks []lease.Block) {
	owners, ambiguous := map[string]string{}, map[string]bool{}
	for _, block := range blocks {
		for _, tag := range tagsOf(block.Prefix) {
			if earlier, found := owners[tag]; found && earlier != l.groups[block.Group] {
				ambiguous[tag] = true
			}
			owners[tag] = l.groups[block.Group]
		}
	}
	for tag, group := range owners {
		if !ambiguous[tag] {
			l.contents[element{tagMap, tag}] = group
		}
	}
}

// tagLeaving tags a container's new flow to another agent. It comes after the rule that sets taskTTL.
func (l layout) tagLeaving() clause {
	isShort := packetLength.compare(expr.CmpOpLte, portBytes(maxTagged))
	return rule(isNew, inDevice.startsWith(l.veths), in(tagReaderSet, destination), isShort, jumpTo("tag"))
}

// writeTag and readTag copy the tag bit by bit. If they used a map or a shift, nft couldn't parse its own listing of the rules.
func writeTag() []clause {
	rules := []clause{rule(constant(1, portBytes(0)), setIdentification, setTTL(taggedTTL))}
	for n := range 16 {
		bit := uint16(1) << n
		isSet := source.hasAny(binary.BigEndian.AppendUint32(nil, uint32(bit)<<tagShift))
		rules = append(rules, rule(isSet, identification.with(portBytes(bit)), setIdentification))
	}
	return rules
}

func readTag() []clause {
	rules := []clause{clearPacketMark}
	for n := range 16 {
		bit := uint16(1) << n
		rules = append(rules, rule(identification.hasAny(portBytes(bit)), packetMark.with(number(uint32(bit))), setPacketMark))
	}
	return rules
}

// fromContainer returns the rules for a container's new flow to the machine. The argument is a clause that loads the container's group.
func fromContainer(group clause) []clause {
	return []clause{
		rule(group, setPacketMark, in(ownerSet, protocol, destinationPort, packetMark), goTo("redirect_own")),
		rule(clearPacketMark, accept),
	}
}

// redirectOwn returns the rules that forward a flow when the port belongs to the client's own group.
func redirectOwn() []clause {
	return []clause{clearPacketMark, rule(valueIn(portMap, protocol, destinationPort), redirect)}
}
