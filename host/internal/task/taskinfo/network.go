package taskinfo

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// This file decides which networks a task's containers join. Masters use it to authorize tasks and agents to run them, so that both always
// mean the same networks.

// Networks that don't depend on a site. Tasks of type DOCKER can ask for them without a name, and isolators have to provide
// Bridge and None.
const (
	// Host is the machine's own network. Policies see this name, but isolators don't.
	Host = "host"
	// Bridge is Docker's default network.
	Bridge = "bridge"
	// None is a network of containers that have only a loopback interface.
	None = "none"
)

// Networks returns the networks that a container joins. Without any, it uses the machine's.
func Networks(c *mesos.ContainerInfo) []isolator.Network {
	var out []isolator.Network
	if c.GetType() == mesos.ContainerInfo_DOCKER {
		switch c.GetDocker().GetNetwork() {
		case mesos.ContainerInfo_DockerInfo_HOST:
			return nil
		case mesos.ContainerInfo_DockerInfo_NONE:
			return []isolator.Network{{Name: None}}
		case mesos.ContainerInfo_DockerInfo_BRIDGE:
			out = []isolator.Network{{Name: Bridge}}
		}
	}
	if len(out) == 0 {
		for _, n := range c.GetNetworkInfos() {
			if n.GetName() != "" {
				out = append(out, namedNetwork(n))
			}
		}
	}
	if len(out) > 0 {
		for _, p := range c.GetDocker().GetPortMappings() {
			out[0].Ports = append(out[0].Ports, portMapping(p))
		}
	}
	return out
}

// NetworkNames returns the names of the networks that a task's containers use, including Host. It's never empty.
func NetworkNames(t *mesos.TaskInfo) []string {
	containers := []*mesos.ContainerInfo{t.GetContainer()}
	if e := t.GetExecutor(); e != nil {
		if containers = append(containers, e.GetContainer()); len(Networks(t.GetContainer())) == 0 {
			containers = containers[1:] // the task uses its executor's network
		}
	}
	var names []string
	for _, c := range containers {
		joined := Networks(c)
		if len(joined) == 0 {
			joined = []isolator.Network{{Name: Host}}
		}
		for _, n := range joined {
			names = append(names, n.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func namedNetwork(n *mesos.NetworkInfo) isolator.Network {
	out := isolator.Network{Name: n.GetName(), Groups: n.GetGroups(), Labels: map[string]string{}}
	for _, l := range n.GetLabels().GetLabels() {
		out.Labels[l.GetKey()] = l.GetValue()
	}
	for _, a := range n.GetIpAddresses() {
		if a.GetIpAddress() != "" {
			out.Addresses = append(out.Addresses, a.GetIpAddress())
		}
	}
	for _, p := range n.GetPortMappings() {
		out.Ports = append(out.Ports, portMapping(p))
	}
	return out
}

// portMapping converts the port mappings of networks and of Docker.
func portMapping(p interface {
	GetHostPort() uint32
	GetContainerPort() uint32
	GetProtocol() string
}) isolator.PortMapping {
	out := isolator.PortMapping{HostPort: p.GetHostPort(), ContainerPort: p.GetContainerPort(), Protocol: p.GetProtocol()}
	if out.Protocol == "" {
		out.Protocol = "tcp"
	}
	return out
}
