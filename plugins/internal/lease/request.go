package lease

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// Request is what an agent asks of the masters. They delete it when the agent leaves or is marked gone, and that ends the agent's Lease.
type Request struct {
	Hostname  string         `json:"hostname"`
	PublicKey string         `json:"public_key"`
	Endpoint  netip.AddrPort `json:"endpoint"`
	// Addresses lists the machine's IPv4 addresses, up to MaxAddresses. The machine's forwarded ports work at all of them.
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// ReadsTags is set if the agent can identify the team of a remote container by the tag on its packets.
	ReadsTags bool `json:"reads_tags,omitempty"`
	// MTU is the MTU of the agent's containers.
	MTU int `json:"mtu,omitempty"`
	// Wants lists the groups that need addresses. Groups with enough can be left out, because they keep their blocks while they have tasks.
	Wants []Want `json:"wants,omitempty"`
	// Attempt is incremented to repeat a request. Any write to the Request makes the leader check the agent's tasks right away.
	Attempt int `json:"attempt,omitempty"`
	// Problems and Warnings are for the operator. The masters collect them from all agents.
	Problems []string `json:"problems,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Want asks for address blocks for one group.
type Want struct {
	Group

	// Addresses is the total number of addresses that the group should have on the agent, including its current ones.
	Addresses int `json:"addresses"`
}

// MaxAddresses is the maximum number of a machine's addresses in its Lease.
const MaxAddresses = 32

// maxName limits the length of names in a Lease, because every agent stores all leases.
const maxName = 255

// Validate returns an error if the request has a value that other agents couldn't use.
func (r Request) Validate() error {
	// Base64 has several spellings for the same bytes. Allowing only one lets the masters compare keys as text.
	key, _ := base64.StdEncoding.DecodeString(r.PublicKey)
	if len(key) != 32 || [32]byte(key) == [32]byte{} || base64.StdEncoding.EncodeToString(key) != r.PublicKey {
		return errors.New("the public key isn't a WireGuard key in base64")
	}
	if !Usable(r.Endpoint.Addr()) || r.Endpoint.Port() == 0 {
		return fmt.Errorf("other machines can't send to the endpoint %s", r.Endpoint)
	}
	if len(r.Addresses) > MaxAddresses || slices.ContainsFunc(r.Addresses, func(a netip.Addr) bool { return !a.Is4() }) {
		return fmt.Errorf("the machine's addresses must be at most %d IPv4 addresses", MaxAddresses)
	}
	if len(r.Hostname) > maxName {
		return fmt.Errorf("the host name has more than %d bytes", maxName)
	}
	for _, w := range r.Wants {
		if err := w.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// Validate returns an error if the group can't have blocks.
func (g Group) Validate() error {
	if len(g.Principal) > maxName {
		return fmt.Errorf("the principal %.20q... has more than %d bytes", g.Principal, maxName)
	}
	if _, ok := g.Private(); !ok && g != (Group{Principal: g.Principal, Kind: FrontDoor}) {
		return fmt.Errorf("unknown kind of group %.20q, with the zone %.40q", g.Kind, g.Zone)
	}
	return nil
}

// Usable reports whether an address is valid for an endpoint.
func Usable(a netip.Addr) bool {
	return (a.IsGlobalUnicast() || a.IsLoopback()) && a.Zone() == "" && !a.Is4In6()
}
