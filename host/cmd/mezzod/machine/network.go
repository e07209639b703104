package machine

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"syscall"

	"github.com/mezzo-cluster/mezzo/host/client"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/inventory"
	"github.com/mezzo-cluster/mezzo/host/internal/auth/join"
	"github.com/mezzo-cluster/mezzo/internal/cluster/clusterfile"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// NoNetwork is the NetworkRange value that turns the cluster network off.
const NoNetwork = clusterfile.NoNetwork

func (r *record) hasNetwork() bool { return r.NetworkRange != "" && r.NetworkRange != NoNetwork }

// checkOfferedPorts returns an error if the agent would offer tasks one of the daemons' ports.
func checkOfferedPorts(r *record) error {
	text := r.Resources
	if !namesPorts(text) {
		text = "ports:" + inventory.DefaultPorts
	}
	offered, _ := resource.Parse(text, "*")                     // checkOffer reports errors
	first, last := uint64(r.Port), uint64(r.Port+int(lastPort)) //nolint:gosec // Validate has checked the port
	for one := range offered.All() {
		for _, ports := range one.Ranges {
			if one.Name == "ports" && ports.Begin <= last && ports.End >= first {
				return fmt.Errorf("the daemons' ports %d-%d overlap the ports %d-%d that tasks get; pass another --port, or other ports in --resources",
					first, last, ports.Begin, ports.End)
			}
		}
	}
	return nil
}

// foundNetwork chooses or validates the containers' address range for a new cluster.
func (m *Machine) foundNetwork(ctx context.Context, r *record) error {
	if r.NetworkRange == NoNetwork {
		return nil
	}
	routes := network.ReadRoutes()
	if r.NetworkRange == "" {
		free, err := routes.FreeRange()
		if err != nil {
			return fmt.Errorf("%w; pass one that none of your machines uses, with --network-range", err)
		}
		r.NetworkRange = free.String()
	} else if err := routes.Check(netip.MustParsePrefix(r.NetworkRange)); err != nil { // Validate has parsed it
		return fmt.Errorf("%w; pass another --network-range, or leave the flag out", err)
	}
	if err := m.planAgentNetwork(ctx, r); err != nil {
		return err
	}
	if hasContainers() && !r.AgentOnNetwork {
		r.NetworkRange = NoNetwork // otherwise, all jobs with an image would default to this network, and never start
		m.say("So the cluster doesn't get that network, and containers use their machines' own. docs/networks.md says how to add it later.")
		return nil
	}
	m.say("Containers get addresses from %s. To choose others, pass --network-range.", r.NetworkRange)
	return nil
}

// joinNetwork copies the containers' address range from the cluster's network document to r, and plans the agent's network.
func (m *Machine) joinNetwork(ctx context.Context, r *record, document []byte) error {
	addresses := network.RangeIn(document)
	if !addresses.IsValid() {
		return nil
	}
	r.NetworkRange = addresses.String()
	if err := m.planAgentNetwork(ctx, r); err != nil || !r.AgentOnNetwork {
		return err
	}
	if err := network.ReadRoutes().Foreign().Check(addresses); err != nil {
		m.say("The network \"cluster\" won't work here until you remove a route: %v.", err)
	}
	return nil
}

// planAgentNetwork decides whether the agent joins the cluster network. It tells the user about any missing prerequisites.
func (m *Machine) planAgentNetwork(ctx context.Context, r *record) error {
	const without = "This machine's agent can't have the network \"cluster\": %s."
	if !hasContainers() {
		m.say(without, "containers need root on Linux")
		return nil
	}
	if err := m.checkProgram(network.IsolatorProgram); err != nil {
		return err
	}
	lacks, err := network.Probe(ctx, m.programs, "")
	switch {
	case err != nil:
		return err
	case lacks.NFTables != "":
		m.say(without, lacks.NFTables)
		return nil
	case lacks.WireGuard != "":
		m.say("This machine's containers can't reach those on other machines yet: %s.", lacks.WireGuard)
	}
	r.AgentOnNetwork = true
	return checkTunnelPort(r)
}

// checkTunnelPort checks that WireGuard's port is free. Use it only on new machines. On a machine that's already set
// up, WireGuard holds the port even while the agent is down.
func checkTunnelPort(r *record) error {
	number := strconv.Itoa(r.Port + int(tunnelPort))
	packets, err := net.ListenPacket("udp", ":"+number)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("the network needs the UDP port %s, %w", number, errPortInUse)
	case err != nil:
		return fmt.Errorf("the network needs the UDP port %s, which it can't have: %w", number, err)
	}
	return packets.Close()
}

// awaitNetwork is a retried step that fails until the first master has published the containers' address range. Init
// must wait for the range, because a machine that joined before then would get no cluster network.
func awaitNetwork(ctx context.Context, c *client.Client, r *record) error {
	if r.Origin != byInit || !r.hasNetwork() {
		return nil
	}
	var cluster join.Cluster
	if err := c.GetJSON(ctx, nil, join.ClusterPath, &cluster); err != nil {
		return err
	}
	if !network.RangeIn(cluster.Network).IsValid() {
		return errors.New("the plugin hook-cluster hasn't published the range")
	}
	return nil
}
