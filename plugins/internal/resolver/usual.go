//go:build linux

package resolver

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/mezzo-cluster/mezzo/plugins/internal/netns"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

func isResolvConf(m isolator.Mount) bool { return filepath.Clean(m.Destination) == resolvConf }

// usualFile returns the path of the resolv.conf that a container would have without a resolver.
func usualFile(r *isolator.LaunchRequest) string {
	for _, m := range slices.Backward(r.Plan.Mounts) {
		if isResolvConf(m) {
			return m.Source
		}
	}
	return resolvConf
}

// lacksServers reports whether a container on the cluster network needs a resolver because it can't reach any of the
// machine's DNS servers. It returns false for a container that serves DNS itself, because that container needs port 53.
func lacksServers(r *isolator.LaunchRequest) bool {
	isDNS := func(p isolator.PortMapping) bool { return p.ContainerPort == 53 }
	if !onCluster(r) || slices.ContainsFunc(r.Spec.Networks, func(n isolator.Network) bool { return slices.ContainsFunc(n.Ports, isDNS) }) {
		return false
	}
	usual, err := os.ReadFile(usualFile(r))
	if err != nil || !netns.HasMachineServers(usual) {
		return false
	}
	return !slices.ContainsFunc(readConfig(usualFile(r)).Servers, func(server string) bool {
		a, err := netip.ParseAddr(server)
		return err == nil && a.Is4() && !a.IsLoopback()
	})
}
