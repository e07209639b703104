package docker

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"

	"github.com/mezzo-cluster/mezzo/internal/encoding/lazyregexp"
)

// plainName matches the names of hosts, networks and runtimes.
var plainName = lazyregexp.New(`^[a-zA-Z0-9_][a-zA-Z0-9_.-]{0,252}$`)

// Host is a line of /etc/hosts.
type Host struct {
	Name string
	// Address is the host's IP address. The zero value stands for the agent's address.
	Address netip.Addr
}

// host parses NAME:ADDRESS or NAME=ADDRESS.
func (o *Options) host(value string) error {
	name, address, found := strings.Cut(value, "=")
	if !found {
		name, address, _ = strings.Cut(value, ":")
	}
	if strings.HasPrefix(address, "[") && strings.HasSuffix(address, "]") {
		address = address[1 : len(address)-1]
	}
	const longestAddress = 64
	if !plainName().MatchString(name) || len(address) > longestAddress {
		return errHost
	}
	ip, err := netip.ParseAddr(address)
	if address != "host-gateway" && (err != nil || ip.Zone() != "") { // reject IPv6 zones, which can contain any text
		return errHost
	}
	o.Hosts = append(o.Hosts, Host{Name: name, Address: ip})
	return nil
}

var errHost = errors.New("want NAME:ADDRESS, such as db:192.0.2.7, or NAME:host-gateway")

// networkModes maps Docker's network names to the values of DockerInfo.network.
var networkModes = map[string]mesos.ContainerInfo_DockerInfo_Network{
	"host": mesos.ContainerInfo_DockerInfo_HOST, "none": mesos.ContainerInfo_DockerInfo_NONE,
	"bridge": mesos.ContainerInfo_DockerInfo_BRIDGE, "default": mesos.ContainerInfo_DockerInfo_BRIDGE,
}

// network applies the network parameter: host, bridge, none, or a network's name. Frameworks send HOST mode even if the
// user hasn't chosen it, so the parameter overrides that mode.
func (t *translation) network(value string) error {
	if !plainName().MatchString(value) {
		return errors.New("want host, bridge, none or the name of a network; to share a network between containers, use a task group")
	}
	c := t.Container
	mode, known := networkModes[value]
	if !known {
		mode = mesos.ContainerInfo_DockerInfo_USER
	}
	now := c.Docker.GetNetwork()
	joins := now == mesos.ContainerInfo_DockerInfo_USER && slices.ContainsFunc(c.NetworkInfos, func(n *mesos.NetworkInfo) bool { return n.GetName() == value })
	switch {
	case joins, known && now == mode:
		return nil
	case now != mesos.ContainerInfo_DockerInfo_HOST, len(c.NetworkInfos) > 0:
		return errors.New("the task has another network")
	case !known:
		c.NetworkInfos = []*mesos.NetworkInfo{{Name: &value}}
	}
	c.Docker.Network = &mode
	return nil
}
