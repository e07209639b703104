// Package lease defines the shared documents of the cluster network. Each agent says in its Request what it needs, and
// the plugin of the leading master answers with a Lease. Agents trust only leases, because no agent can write a lease.
//
// It imports only the SDK.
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

// Network is what all agents must agree on.
type Network struct {
	// Range is the address range that contains all blocks.
	Range netip.Prefix `json:"range"`
}

// Group is a set of containers that reach each other.
type Group struct {
	// Principal is the principal of the containers' framework, or empty if it has none.
	Principal string `json:"principal,omitempty"`
	// Kind is empty for ordinary containers.
	Kind Kind `json:"kind,omitempty"`
}

// Kind says what a group's containers reach, besides each other.
type Kind string

// FrontDoor containers reach the routed ports of all others.
const FrontDoor Kind = "front_door"

// Block is a part of the range that belongs to one group on one agent, until that agent has left or is gone.
type Block struct {
	Group

	Prefix netip.Prefix `json:"prefix"`
}

// Lease is what the masters have given to an agent.
type Lease struct {
	// Hostname is what the agent calls its machine. It's only for messages.
	Hostname string `json:"hostname,omitempty"`
	// PublicKey is the agent's key for WireGuard, in base64, and Endpoint is where it listens.
	PublicKey string         `json:"public_key"`
	Endpoint  netip.AddrPort `json:"endpoint"`
	// Addresses is copied from the Request. Other agents use it only to mark their tasks' packets, so lying about it gains nothing.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	Blocks    []Block      `json:"blocks,omitempty"`
	// ReadsTags is copied from the Request. An agent that doesn't read tags would treat a tagged packet as coming from
	// outside the cluster.
	ReadsTags bool `json:"reads_tags,omitempty"`
	// Closing has the groups whose blocks are about to be withdrawn. The agent asks before it starts another container in these groups.
	Closing []Group `json:"closing,omitempty"`
	// Withdrawn holds the blocks of groups with no task on the agent. They're kept for the next task, but no machine accepts their traffic.
	Withdrawn []Block `json:"withdrawn,omitempty"`
	// Refusal says why the agent didn't get everything that it asked for.
	Refusal string `json:"refusal,omitempty"`
	// Refused has the groups that got fewer addresses than the agent asked for.
	Refused []Group `json:"refused,omitempty"`
	// Unproven lists the groups that got no block, because the leader knew of none of their tasks on the agent.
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

// View is what an agent knows of the network. Nobody may modify it.
type View struct {
	Network Network
	// Own is this agent's lease. It's empty until the masters have answered.
	Own Lease
	// Peers has the other agents' leases, by agent ID.
	Peers map[string]Lease
}
