//go:build linux

package filter

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

var (
	// ordinaryPorts are the source ports for containers' outgoing flows. They're Linux's default ephemeral ports, which agents
	// don't offer. If a container could use an offered port, it would get packets that are meant for that port's owner.
	ordinaryPorts = portRange{32768, 60999}
	// privilegedPorts are the source ports that NFS servers trust.
	privilegedPorts = portRange{0, 1023}

	loopback = netip.MustParsePrefix("127.0.0.0/8")
	// standIn replaces a source address that a container would mistake for its own, such as 127.0.0.1.
	standIn = netip.MustParseAddr("169.254.1.1")
)

const (
	// taskTTL is the initial IP TTL of tasks' packets to other agents. The receiver assumes that a packet is from a task if
	// usualTTL < TTL <= taggedTTL. Ordinary packets are never in that range, because they start either at usualTTL or
	// less, or at 255. No path has enough hops to bring 255 down to taggedTTL.
	taskTTL, usualTTL = clusternet.TaskTTL, 128
	// Containers on a bridge whose name starts with bridgePrefix also count as tasks.
	bridgePrefix = "mezzo"
	loopbackName = "lo\x00"

	// The kernel uses the first NAT rule that matches, so our chains run before those of iptables, whose priorities are -100 and 100.
	beforeOtherDNAT = -110
	beforeOtherSNAT = 90
	beforeTracking  = -300
	afterSNAT       = 300
)

// layout is everything that the rules depend on. When it changes, the table is replaced.
type layout struct {
	veths     string // the name prefix of this agent's veths
	addresses netip.Prefix
	blockBits int
	exits     []exit
	uplinks   []uplink
	tasks     cgroup
	taskMatch taskMatch
	blocked   []netip.Prefix
}

func (l layout) chains() []chain {
	const filter, nat = nftables.ChainTypeFilter, nftables.ChainTypeNAT
	return []chain{
		{"arrive", filter, nftables.ChainHookPrerouting, beforeTracking, l.arrive()},
		{"redirect_arriving", nat, nftables.ChainHookPrerouting, beforeOtherDNAT, l.redirectArriving()},
		{"redirect_local", nat, nftables.ChainHookOutput, beforeOtherDNAT, l.redirectLocal()},
		{"forward", filter, nftables.ChainHookForward, 0, slices.Concat(l.forward(), l.guardUplinks(), l.refuseBlocked())},
		{"input", filter, nftables.ChainHookInput, 0, l.input()},
		{"output", filter, nftables.ChainHookOutput, 0, l.output()},
		{"translate_source", nat, nftables.ChainHookPostrouting, beforeOtherSNAT, l.translate()},
		{"leave", filter, nftables.ChainHookPostrouting, afterSNAT, l.leave()},
		{name: "from_near", rules: fromContainer(valueIn(groupMap, source.network(l.blockBits)))},
		{name: "from_far", rules: append(readTag(), fromContainer(valueIn(tagMap, packetMark))...)},
		{name: "tag", rules: writeTag()},
		{name: "redirect_own", rules: redirectOwn()},
		{name: "confine", rules: l.confine()},
		{name: "admit", rules: l.admit()},
		{name: "admitted", rules: []clause{rule(clearPacketMark, accept)}},
		{name: "refuse", rules: []clause{rule(isInvalid, drop), rule(isTCP, resetTCP), rejectPort}},
	}
}

// chainsIPv6 drops containers' IPv6 packets. The other rules only cover IPv4, so they wouldn't protect the machine's link-local addresses.
func (l layout) chainsIPv6() []chain {
	rules := []clause{rule(inDevice.startsWith(l.veths), drop), rule(inDevice.startsWith(TunnelPrefix), drop)}
	return []chain{{"arrive", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, beforeTracking, rules}}
}

// arrive drops packets that spoof a source address in the cluster's range. WireGuard has already checked the packets from the tunnel.
func (l layout) arrive() []clause {
	return []clause{
		rule(inDevice.startsWith(l.veths), destination.within(loopback), drop), // route_localnet would let these packets in
		rule(in(vethSet, inDevice, source), accept),
		rule(inDevice.startsWith(l.veths), drop),
		rule(inDevice.startsWith(VethPrefix), accept), // another agent's table checks these
		rule(inDevice.startsWith(loopbackName), accept),
		rule(inDevice.startsWith(TunnelPrefix), source.within(l.addresses), destination.within(l.addresses), accept),
		rule(inDevice.startsWith(TunnelPrefix), drop),
		rule(source.within(l.addresses), drop),
		rule(destination.within(l.addresses), drop),
	}
}

// redirectArriving returns the port forwarding rules for incoming connections. A port that isn't in openPortMap looks
// closed to tasks, except for containers of the port's own team (see ownerSet). Clients that aren't tasks can still use it.
func (l layout) redirectArriving() []clause {
	return []clause{
		skipOtherAddresses(),
		rule(isForMachine, valueIn(openPortMap, protocol, destinationPort), redirect),
		rule(inDevice.startsWith(VethPrefix), isForMachine, goTo("from_near")),
		rule(inDevice.startsWith(VethPrefix), accept),
		rule(inDevice.startsWith(bridgePrefix), accept),
		rule(timeToLive.between([]byte{taskTTL + 1}, []byte{taggedTTL}), isForMachine, goTo("from_far")),
		rule(timeToLive.between([]byte{usualTTL + 1}, []byte{taskTTL}), accept),
		rule(isForMachine, valueIn(portMap, protocol, destinationPort), redirect),
	}
}

func (l layout) redirectLocal() []clause {
	return []clause{
		skipOtherAddresses(),
		rule(isForMachine, valueIn(openPortMap, protocol, destinationPort), redirect),
		rule(l.isTask(), accept),
		rule(timeToLive.is(taskTTL), accept), // image pulls with this TTL count as task traffic
		rule(isForMachine, valueIn(portMap, protocol, destinationPort), redirect),
	}
}

func (l layout) forward() []clause {
	isSYN := rule(isTCP, tcpFlags.hasAny([]byte{flagSYN}))
	return []clause{
		rule(isSYN, source.within(l.addresses), clampMSS),
		rule(isSYN, destination.within(l.addresses), clampMSS),
		rule(inDevice.startsWith(l.veths), in(agentSet, destination), setTTL(taskTTL)),
		rule(inDevice.startsWith(bridgePrefix), in(agentSet, destination), setTTL(taskTTL)),
		rule(isKnown, accept),
		rule(in(internalSet, source), jumpTo("confine")),
		l.tagLeaving(),
		rule(outDevice.startsWith(l.veths), goTo("admit")),
		rule(inDevice.startsWith(TunnelPrefix), outDevice.doesNotStartWith(VethPrefix), goTo("refuse")),
	}
}

// admit filters new flows to a container. It keeps the source's group in the packet's mark, which the "admitted" chain clears.
func (l layout) admit() []clause {
	block := source.network(l.blockBits)
	return []clause{
		rule(isRedirected, accept),
		rule(source.outside(l.addresses), goTo("refuse")),
		rule(in(publicSet, destination, protocol, destinationPort), accept),
		rule(in(doorBlockSet, block), in(routedSet, destination, protocol, destinationPort), accept),
		clearPacketMark,
		rule(valueIn(groupMap, block), setPacketMark),
		rule(in(peerSet, destination.network(l.blockBits), packetMark), goTo("admitted")),
		rule(in(exposedSet, destination, protocol, destinationPort, packetMark), goTo("admitted")),
		goTo("refuse"),
	}
}

// output keeps the machine's own processes from reaching the cluster's range, and sets taskTTL on host-network tasks' packets.
func (l layout) output() []clause {
	return []clause{
		rule(in(agentSet, destination), l.isTask(), setTTL(taskTTL)), // on established flows too, in case the other agent stops tracking them
		rule(isKnown, accept),
		rule(isRedirected, accept),
		rule(in(doorPortSet, destination, protocol, destinationPort), accept), // for awaitDoor; front door ports are public anyway
		rule(destination.within(l.addresses), goTo("refuse")),
	}
}

func (l layout) translate() []clause {
	return append([]clause{
		rule(outDevice.startsWith(loopbackName), accept),
		rule(outDevice.startsWith(l.veths), source.within(loopback), replaceSource(standIn)),
		rule(in(vethSet, outDevice, source), replaceSource(standIn)), // a container that calls its own forwarded port
	}, l.translateLeaving(rule(source.within(l.addresses), destination.outside(l.addresses)))...)
}

// leave stops packets with a cluster source or destination address from reaching the physical network, even if the range's route is gone.
func (l layout) leave() []clause {
	isUnreachable := rule(protocol.is(unix.IPPROTO_ICMP), icmpType.is(icmpUnreachable))
	return []clause{
		rule(outDevice.startsWith(VethPrefix), accept),
		// The peer's WireGuard only accepts sources in our blocks, so send ICMP errors from the unreachable container's address.
		rule(outDevice.startsWith(TunnelPrefix), source.outside(l.addresses), isUnreachable, quotedDestination.load(1), setSource),
		rule(outDevice.startsWith(TunnelPrefix), accept),
		rule(outDevice.startsWith(loopbackName), accept),
		rule(source.within(l.addresses), drop),
		rule(destination.within(l.addresses), drop),
	}
}
