package machine

import (
	"context"
	"net/netip"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
)

// adviseOnFirewalls says how to open the firewalls that would block the machine's daemons or containers.
func (m *Machine) adviseOnFirewalls(ctx context.Context, r *record) {
	if !hasContainers() {
		return
	}
	blockages, _ := network.FindBlockages(ctx, m.programs, r.firewallNeeds(ctx)) // `mezzo doctor` reports the error
	for _, b := range blockages {
		m.say("On this machine, %s. To open it, run this as root:\n\n  %s\n", b.Problem, b.Command)
	}
}

// firewallNeeds returns the ports that must be open. The agent's port isn't needed, because clients reach the agent through the master.
func (r *record) firewallNeeds(ctx context.Context) network.Needs {
	numbers := func(ports ...port) (all []int) {
		for _, p := range ports {
			all = append(all, r.Port+int(p))
		}
		return all
	}
	n := network.Needs{Address: network.AddressOf(ctx, r.Address)}
	if r.hasNetwork() && r.AgentOnNetwork {
		n.UDP = numbers(tunnelPort)
		n.Range, _ = netip.ParsePrefix(r.NetworkRange) // it was checked when the machine was planned
		for p := masterPort; p <= lastPort; p++ {
			n.Services = append(n.Services, numbers(p)...)
		}
	}
	if r.Kind == MasterKind {
		n.TCP = numbers(masterPort, linkPort, raftPort, jobsPort, groupPort)
		n.UDP = append(n.UDP, numbers(jobsPort)...)
	}
	return n
}
