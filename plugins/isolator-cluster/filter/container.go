package filter

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet/netlabel"
)

// Agents on the same machine route to each other's containers. These prefixes let each agent recognize the others' devices.
const (
	// VethPrefix starts the name of every veth on the machine's side.
	VethPrefix = "mzc"
	// TunnelPrefix starts the name of every WireGuard device.
	TunnelPrefix = "mzw"
)

// VethName returns the name that the machine's side of a container's veth must have.
func VethName(instance string, address netip.Addr) string {
	return InstanceVethPrefix(instance) + hex.EncodeToString(address.AsSlice())
}

// InstanceVethPrefix returns the name prefix of one agent's veths.
func InstanceVethPrefix(instance string) string {
	sum := sha256.Sum256([]byte(instance))
	return VethPrefix + hex.EncodeToString(sum[:2])
}

// Container is what the filter must know about a container. There's no group field, because the address block determines the group.
type Container struct {
	Address netip.Addr
	Labels  netlabel.Labels
	// Principal is only compared with the owner of a zone's block.
	Principal string
	// Forwards are the task's port mappings.
	Forwards []clusternet.Forward
	// Downloading gives an internal container a way out. It's for the agent's downloads, while the container has no process yet.
	Downloading bool
	// Created breaks ties: if several front doors ask for a port, the newest gets it.
	Created time.Time
}
