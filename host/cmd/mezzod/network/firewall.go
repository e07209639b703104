package network

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
)

// Needs says what a machine's firewalls must let through.
type Needs struct {
	// Address is the machine's address. Other machines connect to the ports in the TCP and UDP fields.
	Address netip.Addr `json:"address"`
	TCP     []int      `json:"tcp"`
	UDP     []int      `json:"udp"`
	// Range is the containers' address range, if the machine has containers. Services lists the machine's TCP ports
	// that containers connect to.
	Range    netip.Prefix `json:"range"`
	Services []int        `json:"services"`
}

// Blockage is a firewall that doesn't meet the Needs.
type Blockage struct {
	// Problem names the firewall, and what it blocks.
	Problem string `json:"problem"`
	// Command is a shell command, to be run as root, that opens the firewall persistently.
	Command string `json:"command"`
}

// FindBlockages returns this machine's firewalls that don't meet the given needs. It requires root on Linux, and changes nothing.
func FindBlockages(ctx context.Context, programs string, needs Needs) (found []Blockage, _ error) {
	argument, _ := json.Marshal(needs) // can't fail: only numbers and addresses
	out, err := runIsolator(ctx, programs, "firewall", string(argument))
	if err == nil {
		err = json.Unmarshal(out, &found)
	}
	if err != nil {
		return nil, fmt.Errorf("check this machine's firewalls: %w", err)
	}
	return found, nil
}

// AddressOf returns the IPv4 address at which other machines reach a daemon listening on host, or the zero value.
func AddressOf(ctx context.Context, host string) netip.Addr {
	if host != "" && !net.ParseIP(host).IsUnspecified() {
		if found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip4", host); len(found) > 0 && found[0].Unmap() != ownName {
			return found[0].Unmap()
		}
	}
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return netip.Addr{}
}

// ownName is the address that a machine's own host name resolves to on Debian and Ubuntu.
var ownName = netip.MustParseAddr("127.0.1.1")
