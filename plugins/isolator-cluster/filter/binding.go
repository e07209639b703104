//go:build linux

package filter

import (
	"net/netip"

	"github.com/google/nftables/expr"
)

// skipOtherAddresses keeps a bound port from being forwarded at the machine's other addresses. It must precede the rules that forward.
func skipOtherAddresses() clause {
	isElsewhere := append(loadAll([]field{destination, protocol, destinationPort}),
		&expr.Lookup{SourceRegister: 1, SetName: string(bindingSet), Invert: true})
	return rule(in(boundSet, protocol, destinationPort), isElsewhere, accept)
}

// addBindings limits ports to the addresses that their containers ask for. The last member that asks for a port has it.
func (c contents) addBindings(members []*member) {
	addresses := map[string][]netip.Addr{}
	for _, m := range members {
		bound := map[uint16][]netip.Addr{}
		for _, b := range m.Labels.Bindings {
			bound[b.Port()] = append(bound[b.Port()], b.Addr())
		}
		for _, f := range m.Forwards {
			addresses[serviceKey(f.Protocol, f.MachinePort)] = bound[f.MachinePort]
		}
	}
	for _, m := range members {
		for _, f := range m.Labels.FrontDoor {
			delete(addresses, serviceKey(f.Protocol, f.MachinePort))
		}
	}
	for port, all := range addresses {
		for _, address := range all {
			c[element{boundSet, port}] = ""
			c[element{bindingSet, addressKey(address) + port}] = ""
		}
	}
}

// Addresses returns the machine's addresses that a port can be bound to. After an error, some may be missing.
func Addresses() (all []netip.Addr) {
	for address := range machineAddresses() {
		if address.IsGlobalUnicast() {
			all = append(all, address)
		}
	}
	return all
}
