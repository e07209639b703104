package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
)

// These methods return findings for checks that a firewall can block. The findings have no Fix command, because the network plugin
// already suggests one for each firewall that it can read. Any other firewall is outside the cluster's machines, so no command would help.

func (c *containerTrial) namesFailure(problem string) Finding {
	host, port, _ := net.SplitHostPort(c.Scheduler())
	return failure("", "it can't resolve its job's name: %s\nA firewall probably blocks the job scheduler. "+
		"On %s, allow UDP port %s from all agents and from the containers' range %s.", problem, host, port, c.containerRange())
}

func (c *containerTrial) schedulerFailure(address, problem string) Finding {
	host, port, _ := net.SplitHostPort(address)
	advice := fmt.Sprintf("forwarded packets. Here, allow forwarding from the containers' range %s.", c.containerRange())
	if parsed, _ := netip.ParseAddr(host); isLocal(parsed) {
		advice = fmt.Sprintf("input from containers. Here, allow TCP port %s from the containers' range %s.", port, c.containerRange())
	}
	return failure("", "it can't reach the job scheduler, although this machine can: %s\nA firewall probably blocks %s", problem, advice)
}

func (c *containerTrial) peerFailure(host, problem string) Finding {
	peer := entry{}
	if _, others := c.entries(); len(others) > 0 {
		peer = others[max(0, slices.IndexFunc(others, func(e entry) bool { return e.Hostname == host }))]
	}
	if peer.lacksWireGuard() {
		return warning("", "it can't reach a container on %s, because that machine has no WireGuard: install wireguard-go there", host)
	}
	return failure("",
		"it can't reach a container on %s: %s\n%s\nIf it's open, allow forwarding from and to the containers' range %s on both.",
		host, problem, c.tunnelAdvice(peer), c.containerRange())
}

func (t *localTrial) tunnelAdvice(peer entry) string {
	own, _ := t.entries()
	return fmt.Sprintf("A firewall probably blocks WireGuard. Allow UDP port %d on %s and UDP port %d here, also in a cloud's security groups.",
		peer.Endpoint.Port(), peer.Hostname, own.Endpoint.Port())
}

func (t *localTrial) containerRange() netip.Prefix {
	return network.RangeIn(t.documents().Get(network.Key()).Data)
}

func isLocal(a netip.Addr) bool {
	all, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(all, func(own net.Addr) bool { return strings.HasPrefix(own.String(), a.String()+"/") })
}
