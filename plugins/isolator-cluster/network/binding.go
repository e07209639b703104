//go:build linux

package network

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/filter"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// attributes tells frameworks that the agent has the network, and which addresses a port can be bound to.
func attributes() map[string]string {
	const mostAddresses = isolator.MaxAttribute / len("255.255.255.255,")
	var addresses []string
	for _, address := range filter.Addresses() {
		addresses = append(addresses, address.String())
	}
	slices.Sort(addresses)
	all := map[string]string{clusternet.Attribute: "true", clusternet.PrivateAttribute: "true"}
	if len(addresses) > 0 {
		all[clusternet.AddressesAttribute] = strings.Join(addresses[:min(len(addresses), mostAddresses)], ",")
	}
	return all
}

// checkBindings returns an error if a port is bound to an address that the machine doesn't have. Nobody could reach that port.
func checkBindings(bindings []netip.AddrPort) error {
	for _, b := range bindings {
		if !slices.Contains(filter.Addresses(), b.Addr()) {
			return sdk.Errorf(sdk.FailedPrecondition, "port %d is for the address %s, which this machine doesn't have", b.Port(), b.Addr())
		}
	}
	return nil
}
