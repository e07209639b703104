package doctor

import (
	"context"
	"encoding/json"
	"net/netip"
	"os"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/host/internal/daemon"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
)

type clusterSettings struct {
	WireGuardGo string `json:"wireguard_go"`
	Endpoint    string `json:"endpoint"`
	// ReservedPorts uses json.Number because integers in a plugin's settings are encoded as strings.
	ReservedPorts []json.Number `json:"reserved_ports"`
}

// checkClusterNetwork checks that this machine has what the cluster network needs. Only the running plugin can find
// problems that involve other machines, such as a blocked port.
func (m machine) checkClusterNetwork(ctx context.Context, s *config.Settings, c *clusterSettings) (found []Finding) {
	switch {
	case c == nil:
		return []Finding{fine("isolator-cluster isn't configured, so no task can join the network \"cluster\" here")}
	case os.Geteuid() != 0:
		return []Finding{warning("", "not checked: only root can check nftables and WireGuard")}
	}
	lacks, err := network.Probe(ctx, s.Agent.PluginDir, c.WireGuardGo)
	if err != nil {
		return []Finding{warning("", "%v", err)}
	}
	if lacks.NFTables != "" {
		found = append(found, failure("modprobe nf_tables", "%s", lacks.NFTables))
	}
	if lacks.WireGuard != "" && s.Master == nil { // `mezzo local` runs on one machine, so it doesn't need WireGuard
		found = append(found, warning(m.install("wireguard-go"), "containers can't reach those on other machines: %s", lacks.WireGuard))
	}
	found = append(found, checkRange(s.Agent.WorkDir)...)
	if lacks.NFTables == "" {
		found = append(found, checkClusterPorts(ctx, s, c)...)
	}
	return orOK(found, "this machine can have the network \"cluster\"; `mezzo status` shows problems between machines, such as a blocked port")
}

// lastRange returns the containers' address range that the agent last got from the masters, or the zero value.
func lastRange(workDir string) (netip.Prefix, error) {
	documents, err := replica.Open(daemon.DocumentDir(workDir))
	if err != nil {
		return netip.Prefix{}, err
	}
	return network.RangeIn(documents.Get(network.Key()).Data), nil
}

// checkRange checks that none of the machine's routes overlaps the containers' address range.
func checkRange(workDir string) []Finding {
	addresses, err := lastRange(workDir)
	if err != nil {
		return []Finding{warning("", "the range wasn't checked: %v", err)}
	}
	if err := network.ReadRoutes().Foreign().Check(addresses); err != nil {
		return []Finding{failure("ip route", "%v; remove that route", err)}
	}
	return nil
}
