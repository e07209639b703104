package doctor

import (
	"context"
	"fmt"
	"net"
	"os"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/jobsconfig"
	"github.com/mezzo-cluster/mezzo/host/cmd/mezzod/network"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
)

// The default ports of WireGuard and the job scheduler.
const defaultTunnelPort, defaultJobsPort = 5054, 5055

// checkDaemonPorts checks that other machines can connect to the master or the job scheduler that a file configures.
func checkDaemonPorts(ctx context.Context, file string, s *config.Settings) []Finding {
	var needs network.Needs
	listens := func(address string, ports *[]int) {
		host, text, _ := net.SplitHostPort(address)
		port, _ := strconv.Atoi(text) // port is 0 for a Unix socket, which is skipped
		if own := network.AddressOf(ctx, host); port > 0 && !own.IsLoopback() {
			needs.Address, *ports = own, append(*ports, port)
		}
	}
	if s.Master != nil {
		for _, address := range []string{s.Master.Listen, s.Master.AgentListen, s.Master.RaftListen} {
			listens(address, &needs.TCP)
		}
	} else if jobsconfig.Is(file) {
		report, _ := jobsconfig.Inspect(ctx, file) // checkScheduler reports the error
		for _, setting := range report.Settings {
			switch setting.Name {
			case "listen":
				listens(fmt.Sprint(setting.Value), &needs.TCP)
				listens(fmt.Sprint(setting.Value), &needs.UDP)
			case "raft_listen":
				listens(fmt.Sprint(setting.Value), &needs.TCP)
			}
		}
	}
	if len(needs.TCP) == 0 || os.Geteuid() != 0 {
		return nil
	}
	return checkFirewalls(ctx, "", needs)
}

// checkClusterPorts checks that the machine's firewalls don't block the cluster network.
func checkClusterPorts(ctx context.Context, s *config.Settings, c *clusterSettings) []Finding {
	host, text, err := net.SplitHostPort(c.Endpoint)
	if err != nil {
		host, text = c.Endpoint, strconv.Itoa(defaultTunnelPort)
	}
	needs := network.Needs{Address: network.AddressOf(ctx, host)}
	for _, reserved := range c.ReservedPorts {
		port, _ := strconv.Atoi(reserved.String()) // the plugin's schema allows only integers
		needs.Services = append(needs.Services, port)
	}
	needs.Range, _ = lastRange(s.Agent.WorkDir) // checkRange reports the error
	if len(needs.Services) == 0 {
		needs.Services = []int{defaultJobsPort}
	}
	if port, err := strconv.Atoi(text); err == nil && s.Master == nil { // `mezzo local` runs on one machine, so it needs no tunnel port
		needs.UDP = []int{port}
	}
	return checkFirewalls(ctx, s.Agent.PluginDir, needs)
}

func checkFirewalls(ctx context.Context, programs string, needs network.Needs) (found []Finding) {
	blockages, err := network.FindBlockages(ctx, programs, needs)
	if err != nil {
		return []Finding{warning("", "%v", err)}
	}
	for _, b := range blockages {
		found = append(found, warning(b.Command, "%s", b.Problem))
	}
	return found
}
