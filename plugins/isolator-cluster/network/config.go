//go:build linux

package network

import (
	"fmt"
	"math"
	"net/netip"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/plugins/isolator-cluster/mesh"
	"github.com/mezzo-cluster/mezzo/sdk"
)

// Config is the plugin's config block.
type Config struct {
	Endpoint    string `config:"endpoint" doc:"Where other agents reach this machine's WireGuard, over UDP: HOST:PORT, HOST or :PORT. By default, the plugin finds an address of the machine, and the port is 5054."`
	MTU         int    `config:"mtu" default:"0" doc:"The largest packet that containers send, in bytes. With 0, the plugin derives it from the machine's network."`
	WireGuardGo string `config:"wireguard_go" doc:"The program that runs WireGuard if the kernel lacks it. The default is wireguard-go, on the PATH or in /usr/bin."`
	CgroupRoot  string `config:"cgroup_root" default:"mezzo" doc:"The setting root of isolator-cgroups. The firewall knows tasks on the agent's own network by this cgroup."`
	DNS         *DNS   `config:"dns" doc:"DNS servers for the containers. Without this block, they use the machine's servers."`

	BlockedRanges []string `config:"blocked_ranges" doc:"IPv4 ranges that containers can't reach, except at port 53. A cloud's metadata service is in 169.254.0.0/16."`
	ReservedPorts []int    `config:"reserved_ports" doc:"Ports of the machine that are never forwarded to a container or a front door, such as those of the daemons."`
}

// DNS says how containers resolve names.
type DNS struct {
	Nameservers []string `config:"nameservers,required" min:"1" doc:"IP addresses of the DNS servers."`
	Search      []string `config:"search" doc:"Domains to search for short names."`
	Options     []string `config:"options" doc:"Options of resolv.conf(5), such as ndots:2."`
}

func (c Config) mesh() mesh.Config {
	return mesh.Config{Endpoint: c.Endpoint, MTU: c.MTU, WireGuardGo: c.WireGuardGo}
}

func (c Config) dns() netns.DNS {
	if c.DNS == nil {
		return netns.DNS{}
	}
	return netns.DNS{Nameservers: c.DNS.Nameservers, Search: c.DNS.Search, Options: c.DNS.Options}
}

func (c Config) blocked() (ranges []netip.Prefix, _ error) {
	for _, text := range c.BlockedRanges {
		p, err := netip.ParsePrefix(text)
		if err != nil || !p.Addr().Is4() {
			return nil, sdk.ConfigError(fmt.Errorf("%q isn't a range of IPv4 addresses, such as 169.254.0.0/16", text), "blocked_ranges")
		}
		ranges = append(ranges, p.Masked())
	}
	return ranges, nil
}

func (c Config) checkPorts() error {
	for _, port := range c.ReservedPorts {
		if port < 1 || port > math.MaxUint16 {
			return sdk.ConfigError(fmt.Errorf("%d isn't a port", port), "reserved_ports")
		}
	}
	return nil
}
