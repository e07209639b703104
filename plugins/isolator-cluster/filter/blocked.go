//go:build linux

package filter

// dnsPort stays open in blocked ranges, because blocking a cloud's metadata address could otherwise block its DNS server too.
const dnsPort = 53

// input filters containers' flows to the machine itself, because the machine can have an address in a blocked range too.
// Internal containers can't reach the machine at all.
func (l layout) input() []clause {
	return append([]clause{rule(isKnown, accept), rule(in(internalSet, source), goTo("refuse"))}, l.refuseBlocked()...)
}

// refuseBlocked returns rules that reject containers' new flows to the blocked ranges. These rules must come last in a chain.
func (l layout) refuseBlocked() []clause {
	toDNS := destinationPort.is(portBytes(dnsPort)...)
	rules := []clause{
		rule(inDevice.doesNotStartWith(l.veths), accept),
		rule(destination.within(l.addresses), accept),
		rule(destination.is(standIn.AsSlice()...), accept), // the containers' gateway
		rule(isTCP, toDNS, accept),
		rule(isUDP, toDNS, accept),
	}
	for _, blocked := range l.blocked {
		rules = append(rules, rule(destination.within(blocked), goTo("refuse")))
	}
	return rules
}
