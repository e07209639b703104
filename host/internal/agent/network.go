package agent

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sort"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// checkNetworks returns an error if a container's networks are invalid, or if a task with these resources can't have them.
func checkNetworks(c *mesos.ContainerInfo, has resource.Resources) error {
	// Every status update repeats them, and every CNI plugin gets a copy.
	const largest = 16 << 10
	if size := proto.Size(&mesos.ContainerInfo{NetworkInfos: c.GetNetworkInfos()}) + len(c.GetHostname()); size > largest {
		return fmt.Errorf("network_infos and hostname have %d bytes, and at most %d are allowed", size, largest)
	}
	all := taskinfo.Networks(c)
	if d := c.GetDocker(); c.GetType() == mesos.ContainerInfo_DOCKER && d.GetNetwork() == mesos.ContainerInfo_DockerInfo_USER && len(all) != 1 {
		return fmt.Errorf("the Docker network USER needs the name of one network in network_infos, which has %d", len(all))
	}
	if len(all) == 0 {
		if c.GetHostname() != "" {
			return errors.New("container.hostname is set, but the container has no network of its own: network_infos has no name")
		}
		if mapsPorts(c) {
			return errors.New("port_mappings is set, but the container uses the agent's network, where its ports need no mapping")
		}
	}
	names, ports := map[string]bool{}, map[isolator.PortMapping]bool{}
	own := has.Filter(func(r resource.Resource) bool { return len(all) > 0 && r.Name == "ports" }).Flatten().Unallocate()
	for _, n := range all {
		if names[n.Name] {
			return fmt.Errorf("network %q is listed twice", n.Name)
		}
		names[n.Name] = true
		for _, a := range n.Addresses {
			if ip, err := netip.ParseAddr(a); err != nil || ip.Zone() != "" { // with a zone, CNI plugins can't even disconnect
				return fmt.Errorf("network %q: %q is not an IP address", n.Name, a)
			}
		}
		for _, p := range n.Ports {
			if err := checkPort(p, own, has); err != nil {
				return fmt.Errorf("network %q: %w", n.Name, err)
			}
			port := isolator.PortMapping{HostPort: p.HostPort, Protocol: p.Protocol}
			if ports[port] {
				return fmt.Errorf("network %q: host_port %d is mapped twice", n.Name, p.HostPort)
			}
			ports[port] = true
		}
	}
	return nil
}

func mapsPorts(c *mesos.ContainerInfo) bool {
	return len(c.GetDocker().GetPortMappings()) > 0 ||
		slices.ContainsFunc(c.GetNetworkInfos(), func(n *mesos.NetworkInfo) bool { return len(n.GetPortMappings()) > 0 })
}

// mappedPorts returns the ports of the machine that lead to a container.
func mappedPorts(c *mesos.ContainerInfo) resource.Ranges {
	ports := map[resource.Range]bool{} // a port can be mapped for both protocols
	for _, n := range taskinfo.Networks(c) {
		for _, p := range n.Ports {
			ports[resource.Range{Begin: uint64(p.HostPort), End: uint64(p.HostPort)}] = true
		}
	}
	all, _ := resource.NewRanges(slices.Collect(maps.Keys(ports))...) // they don't overlap
	return all
}

// checkPort returns an error unless the task has the agent's port. Otherwise a task could take over any port of the machine, such
// as that of SSH. own is the ports in has.
func checkPort(p isolator.PortMapping, own, has resource.Resources) error {
	switch {
	case p.Protocol != "tcp" && p.Protocol != "udp":
		return fmt.Errorf("port %d has the protocol %q, want tcp or udp", p.HostPort, p.Protocol)
	case p.ContainerPort == 0 || p.ContainerPort > math.MaxUint16:
		return fmt.Errorf("%d is not a port of a container", p.ContainerPort)
	}
	port := uint64(p.HostPort)
	for r := range own.All() { // there can be a thousand mappings, and many thousands of ranges
		i := sort.Search(len(r.Ranges), func(i int) bool { return r.Ranges[i].End >= port })
		if i < len(r.Ranges) && r.Ranges[i].Begin <= port {
			return nil
		}
	}
	return fmt.Errorf("host_port %d is not among the task's resources, which are %s", p.HostPort, has)
}
