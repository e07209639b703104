// Package lease defines the shared documents of the cluster network. Each agent says in its Request what it needs, and
// the plugin of the leading master answers with a Lease. Agents trust only leases, because no agent can write a lease.
//
// It imports only the SDK and clusternet.
package lease

import (
	"net/netip"
	"strings"
)

// NetworkName is the name of the document with the Network.
const NetworkName = "network"

// Name returns the name of the document with an agent's Lease.
func Name(agentID string) string { return "leases/" + agentID }

// AgentOf returns the agent whose Lease is in the document with that name. It returns false for other documents.
func AgentOf(name string) (agentID string, ok bool) { return strings.CutPrefix(name, Name("")) }

// Network holds the settings that all agents must agree on.
type Network struct {
	// Range is the address range that contains all blocks.
	Range netip.Prefix `json:"range"`
}

// Group is a set of containers that can reach each other.
type Group struct {
	// Principal is the principal of the containers' framework, or empty if it has none.
	Principal string `json:"principal,omitempty"`
	// Kind is empty for ordinary containers.
	Kind Kind `json:"kind,omitempty"`
	// Zone is empty for containers without private networks. See clusternet.Private.Zone.
	Zone string `json:"zone,omitempty"`
}

// Kind determines what else a group's containers can reach, besides each other.
type Kind string

const (
	// FrontDoor containers can reach the routed ports of all other containers.
	FrontDoor Kind = "front_door"
	// Confined is the kind of the zones that must not reach their team's ordinary containers. An agent that doesn't know
	// zones treats a block of this kind as another team's, so it keeps them apart, too.
	Confined Kind = "confined"
)

// Block is a part of the network's address range. It belongs to one group on one agent, until the agent leaves or is marked gone.
// A zone's block is also freed when the zone has no more tasks there.
type Block struct {
	Group

	Prefix netip.Prefix `json:"prefix"`
}

// Lease is what the masters have given to an agent.
type Lease struct {
	// Hostname is what the agent calls its machine. It's only for messages.
	Hostname string `json:"hostname,omitempty"`
	// PublicKey is the agent's WireGuard key, in base64. Endpoint is the address at which WireGuard listens.
	PublicKey string         `json:"public_key"`
	Endpoint  netip.AddrPort `json:"endpoint"`
	// Addresses is copied from the Request. An agent gains nothing by lying here: other agents only use it to mark their own tasks' packets.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	Blocks    []Block      `json:"blocks,omitempty"`
	// ReadsTags is copied from the Request. Other agents send tagged packets only if it's set, because an agent that
	// can't read tags would treat those packets as coming from outside the cluster.
	ReadsTags bool `json:"reads_tags,omitempty"`
	// Closing lists the groups whose blocks are about to be withdrawn. A new container in such a group waits until the
	// leader reopens the group's blocks.
	Closing []Group `json:"closing,omitempty"`
	// Withdrawn holds the blocks of groups with no task on the agent. They're kept for the next task, but no machine accepts their traffic.
	Withdrawn []Block `json:"withdrawn,omitempty"`
	// Refusal says why the agent didn't get everything that it asked for.
	Refusal string `json:"refusal,omitempty"`
	// Refused has the groups that got fewer addresses than the agent asked for.
	Refused []Group `json:"refused,omitempty"`
	// Unproven lists the groups that got no block because, as far as the leader knew, they had no task on the agent.
	Unproven []Group `json:"unproven,omitempty"`
}

// BlocksOf returns a group's blocks, oldest first, and how many addresses they have. Containers can use every address in a block.
func (l Lease) BlocksOf(g Group) (blocks []netip.Prefix, addresses int) {
	for _, b := range l.Blocks {
		if b.Group == g {
			blocks = append(blocks, b.Prefix)
			addresses += Size(b.Prefix)
		}
	}
	return blocks, addresses
}

// Size returns the number of addresses in an IPv4 prefix.
func Size(p netip.Prefix) int { return 1 << (32 - p.Bits()) }

// View is what an agent knows about the network. It must not be modified.
type View struct {
	Network Network
	// Own is this agent's lease. It's empty until the masters have answered.
	Own Lease
	// Peers has the other agents' leases, by agent ID.
	Peers map[string]Lease
}
