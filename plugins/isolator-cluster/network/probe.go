//go:build linux

package network

import (
	"fmt"

	"github.com/vishvananda/netlink"

	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/mesh"
)

// Lacks describes a machine's missing requirements for the network. A field is empty if that requirement is met.
type Lacks struct {
	NFTables  string `json:"nftables"`
	WireGuard string `json:"wireguard"`
}

// Probe returns what this machine lacks, given the wireguard_go setting. It changes nothing, but may cause the kernel to load modules.
func Probe(wireguardGo string) (lacks Lacks) {
	if err := checkMachine(); err != nil {
		lacks.NFTables = err.Error()
	}
	if _, err := netlink.GenlFamilyGet("wireguard"); err == nil {
		return lacks
	}
	if _, err := mesh.FindUserspace(wireguardGo); err != nil {
		lacks.WireGuard = fmt.Sprintf("the kernel has no WireGuard, and %v", err)
	}
	return lacks
}
