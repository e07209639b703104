package compose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

func (s *service) network() {
	c := &s.config
	hosts := take(&c.ExtraHosts).AsList(":")
	slices.Sort(hosts)
	s.parameter("extra_hosts", "add-host", hosts...)
	switch mode := take(&c.NetworkMode); mode {
	case "", "bridge", "default":
		s.task.Networks = []string{clusternet.Name}
		s.names()
		s.ports()
		return
	case "host":
		s.task.Networks = []string{mode}
		s.inform(s.key("network_mode"), "it uses its agent's network, where the names of services don't resolve, as under Docker")
	case "none":
		s.parameter("network_mode", "network", mode)
	default:
		s.refuse(s.key("network_mode"), "network_mode can be host, bridge or none, not %q; %s", mode, useSidecar)
	}
	if len(take(&c.Ports)) > 0 {
		s.warn(s.key("ports"), "ports has no effect with this network_mode, as under Docker")
	}
}

// names gives the job all the names that the service has in Docker's DNS.
func (s *service) names() {
	c := &s.config
	if label(s.name) != s.name {
		s.inform(s.key(), "it becomes the job %s; other services still find it as %s", s.spec.Name, s.name)
	}
	s.task.Hostname = take(&c.Hostname)
	s.alias(s.name, take(&c.ContainerName), s.task.Hostname)
	s.joinNetworks()
	for _, link := range take(&c.Links) {
		if name, alias, _ := strings.Cut(link, ":"); s.services[name] != nil {
			s.services[name].alias(alias)
		}
	}
}

func (s *service) alias(names ...string) {
	for _, name := range names {
		name = strings.ToLower(name)
		if name != "" && name != label(s.name) && !slices.Contains(s.spec.Aliases, name) {
			s.spec.Aliases = append(s.spec.Aliases, name)
		}
	}
}

func (s *service) ports() {
	ports := take(&s.config.Ports)
	for _, p := range ports {
		k := s.key("ports", strconv.Itoa(int(p.Target)))
		address, _ := netip.ParseAddr(strings.Trim(p.HostIP, "[]"))
		if address.IsLoopback() {
			s.warn(k, "port %d isn't published, because other teams' tasks could reach it at the agent's %s; %s", p.Target, p.HostIP, s.wayIn(p))
			continue
		}
		if address.Is6() && !address.IsUnspecified() {
			s.warn(k, "port %d isn't published at %s, because agents forward only IPv4; %s", p.Target, p.HostIP, s.wayIn(p))
			continue
		}
		p.HostIP = hostIPs(ports, p)
		s.publish(&p, k)
		p.Mode = "" // don't warn about the mode: a port is always published on the instance's agent
		s.warnOfLeftovers(k, p)
	}
}

// hostIPs returns the addresses of all entries that differ from p in nothing else, for job.Port.HostIP. It returns "" for all addresses.
func hostIPs(all []types.ServicePortConfig, p types.ServicePortConfig) string {
	var addresses []string
	for _, other := range all {
		if other.Target != p.Target || other.Published != p.Published || !strings.EqualFold(other.Protocol, p.Protocol) {
			continue
		}
		switch address, _ := netip.ParseAddr(strings.Trim(other.HostIP, "[]")); {
		case address.IsLoopback(), address.Is6() && !address.IsUnspecified():
		case other.HostIP == "", address.IsUnspecified():
			return ""
		default:
			addresses = append(addresses, other.HostIP)
		}
	}
	slices.Sort(addresses)
	return strings.Join(slices.Compact(addresses), ",")
}

// wayIn returns advice on how to reach a port that the Compose file publishes only on a loopback or IPv6 address.
func (s *service) wayIn(p types.ServicePortConfig) string {
	if protocol := strings.ToLower(p.Protocol); protocol != "" && protocol != "tcp" {
		return "other services still reach it. To publish it on the agent's addresses, remove " + p.HostIP
	}
	ports := strconv.Itoa(int(p.Target))
	if local, _, _ := strings.Cut(p.Published, "-"); local != ports {
		ports = cmp.Or(local, "0") + ":" + ports
	}
	return "other services still reach it. To open it on your machine, run: mezzo forward " + s.spec.Name + " " + ports
}

func (s *service) publish(p *types.ServicePortConfig, k key) {
	first, _, isRange := strings.Cut(take(&p.Published), "-")
	published, err := strconv.ParseUint(cmp.Or(first, "0"), 10, 16)
	protocol := cmp.Or(strings.ToLower(take(&p.Protocol)), "tcp")
	if err != nil || protocol != "tcp" && protocol != "udp" {
		s.refuse(k, "a published port needs a number up to 65535, and the protocol tcp or udp")
		return
	}
	s.task.NoPortCheck = true // Compose files often publish ports that are rarely open, such as a debugger's
	port := job.Port{Name: label(take(&p.Name)), Prefer: int(published), Listen: int(take(&p.Target)), HostIP: take(&p.HostIP)}
	port.Keep = published != 0 && !isRange
	if protocol == "udp" {
		port.Protocol = protocol
	}
	for n, other := range s.task.Ports {
		if other.Prefer == port.Prefer && other.Listen == port.Listen {
			if other.HostIP != port.HostIP {
				s.refuse(k, "port %d is published at different addresses; give its entries the same ones", port.Listen)
			}
			if other.Protocol != port.Protocol {
				s.task.Ports[n].Protocol = "tcp,udp"
			}
			return
		}
		if port.Keep && other.Keep && other.Prefer == port.Prefer && (other.Protocol == port.Protocol || other.Protocol == "tcp,udp") {
			s.refuse(k, "port %d is published twice, for the container's ports %d and %d", port.Prefer, other.Listen, port.Listen)
			return
		}
	}
	base := cmp.Or(port.Name, strconv.Itoa(port.Listen))
	port.Name = base
	for n := 2; s.task.PortIndex(port.Name) >= 0; n++ {
		port.Name = fmt.Sprintf("%s-%d", base, n)
	}
	s.task.Ports = append(s.task.Ports, port)
}
