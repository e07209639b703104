//go:build linux

package filter

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// These rules use SNAT instead of masquerading, to control the source port. Masquerading would map a port below 1024 to
// another privileged port, and could pick a port that the agent offers to tasks. The nftables library lacks the flag
// that limits masquerading to a port range. The rules choose the same source address as masquerading would.

// exit is an address of the machine that can become the source of containers' outgoing flows.
type exit struct {
	device  string
	address netip.Prefix
}

// exitsAmong returns the addresses that can be the source of containers' outgoing flows. It keeps the kernel's order.
func exitsAmong(addresses []netlink.Addr) (exits []exit) {
	for _, a := range addresses {
		if a.Scope != unix.RT_SCOPE_UNIVERSE || a.Flags&unix.IFA_F_SECONDARY != 0 || isOurs(a) {
			continue
		}
		address, _ := netip.AddrFromSlice(a.IP.To4())
		bits, _ := a.Mask.Size()
		exits = append(exits, exit{deviceOf(a), netip.PrefixFrom(address, bits)})
	}
	return exits
}

func deviceOf(a netlink.Addr) string {
	device, _, _ := strings.Cut(a.Label, ":") // an alias has a label such as eth0:1
	return device
}

func isOurs(a netlink.Addr) bool { return isOurDevice(a.Label) }

func isOurDevice(name string) bool {
	return strings.HasPrefix(name, VethPrefix) || strings.HasPrefix(name, TunnelPrefix)
}

// exitsChanged reports whether the machine's addresses differ from the layout's.
func (l layout) exitsChanged() bool {
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_V4)
	return err == nil && !slices.Equal(l.exits, exitsAmong(addresses))
}

// translateLeaving returns the SNAT rules for outgoing flows. A flow gets a source port from ordinaryPorts. Its source
// address is the interface's address in the next hop's subnet, or else the interface's first address.
func (l layout) translateLeaving(leaving clause) []clause {
	var exact, first, other []clause
	for _, hasPorts := range []clause{isTCP, isUDP} {
		for n, e := range l.exits {
			matches, translate := rule(leaving, hasPorts, outDevice.startsWith(deviceKey(e.device))), translateSource(e.address.Addr(), ordinaryPorts)
			if slices.ContainsFunc(l.exits[:n], func(earlier exit) bool { return earlier.device == e.device }) {
				exact = append(exact, rule(matches, nextHop.within(e.address.Masked()), translate))
			} else {
				first = append(first, rule(matches, translate))
			}
		}
		// An interface with no known address falls back to masquerading, which would map a privileged source port to another
		// privileged port. So on those interfaces, drop flows that come from privileged ports.
		other = append(other, rule(leaving, hasPorts, sourcePort.among(privilegedPorts), drop))
	}
	return slices.Concat(exact, first, other, []clause{rule(leaving, masqueradeRandomly)})
}
