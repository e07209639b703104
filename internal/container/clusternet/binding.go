package clusternet

import (
	"fmt"
	"net/netip"
)

const (
	// BindLabel limits forwarded ports to some of the machine's addresses, as in "192.168.7.7:8123". It opens nothing by itself.
	BindLabel = "mezzo.bind"
	// AddressesAttribute lists the IPv4 addresses of an agent's machine, separated by commas. Agents without it ignore BindLabel.
	AddressesAttribute = "mezzo.network.addresses"
)

// FormatBindings returns the value of BindLabel.
func FormatBindings(all []netip.AddrPort) string { return formatList(all, netip.AddrPort.String) }

func parseBinding(item string) (netip.AddrPort, error) {
	binding, err := netip.ParseAddrPort(item)
	if err != nil || !binding.Addr().Is4() {
		return netip.AddrPort{}, fmt.Errorf("%q must be an IPv4 address and a port of the machine, such as 192.168.7.7:8123", item)
	}
	return binding, nil
}
