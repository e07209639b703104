package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// hostNetwork is the name by which a job asks for its agents' network.
const hostNetwork = "host"

// OnCluster reports whether the task is on the network cluster.
func (t *Task) OnCluster() bool { return slices.Contains(t.Networks, clusternet.Name) }

// InnerPorts returns an instance's ports with the numbers that they have inside its container.
func (t *Task) InnerPorts(i *Instance) []BoundPort {
	ports := slices.Clone(i.Ports)
	for n := range min(len(ports), len(t.Ports)) {
		ports[n].Number = cmp.Or(t.Ports[n].To, ports[n].Number)
	}
	return ports
}

// normalizeHostNetwork replaces the name "host", so that a task with Networks always has a network of its own. Marathon's apps have a
// mode for that instead.
func (s *Spec) normalizeHostNetwork() {
	if t := &s.Task; slices.Contains(t.Networks, hostNetwork) && s.Meta[AppKey] == "" {
		s.HostNetwork = true
		if t.Networks = slices.DeleteFunc(t.Networks, func(name string) bool { return name == hostNetwork }); len(t.Networks) == 0 {
			t.Networks = nil
		}
	}
}

// checkNetworks comes after everything that can add a network.
func (s *Spec) checkNetworks(p *problems) {
	t := &s.Task
	p.require(!s.HostNetwork || len(t.Networks) == 0, `the network "host" doesn't go with other networks, or with blocks that need the network %q`, clusternet.Name)
	p.require(!t.OnCluster() || len(t.Networks) == 1, "the network %q doesn't go with other networks", clusternet.Name)
	for _, port := range t.Ports {
		p.between("port.listen", port.Listen, 0, 65535)
		p.require(port.To == 0 || port.Listen == 0 || port.To == port.Listen, "port %.40q can have to or listen, not both", port.Name)
	}
	p.require(t.Hostname == "" || len(t.Networks) > 0 || s.leavesNetworkOpen(), "%s", hostnameNeedsNetworks)
	forwards := slices.ContainsFunc(t.Ports, func(port Port) bool { return port.To != 0 })
	p.require(!forwards || len(t.Networks) > 0 || s.leavesNetworkOpen(), "%s", toNeedsNetworks)
}

const (
	toNeedsNetworks       = "port.to needs networks; on the agent's network, use static"
	hostnameNeedsNetworks = "hostname needs networks; on the agent's network, a task has the agent's host name"
)

// ChooseNetwork gives a normalized spec the scheduler's default network, if that applies. The default can be empty, and stored is nil for a
// new job. Clients normalize, too, but only the scheduler knows these two. A second call changes nothing.
func (s *Spec) ChooseNetwork(fallback string, stored *Job) error {
	t := &s.Task
	if fallback != "" && fallback != hostNetwork && s.leavesNetworkOpen() && !keepsAgentsNetwork(stored) {
		t.Networks = []string{fallback}
	}
	if t.Hostname != "" && len(t.Networks) == 0 {
		return fmt.Errorf("%w %q: %s", ErrInvalid, s.Name, hostnameNeedsNetworks)
	}
	t.Ports = slices.Clone(t.Ports)
	for n := range t.Ports {
		switch port := &t.Ports[n]; {
		case len(t.Networks) > 0:
			port.To = cmp.Or(port.To, port.Listen)
		case port.To != 0:
			return fmt.Errorf("%w %q: %s", ErrInvalid, s.Name, toNeedsNetworks)
		default:
			port.Listen = 0
		}
	}
	return nil
}

// SkipsDefaultNetwork reports whether a spec that ChooseNetwork has seen is on its agents' network only because its job was there before.
func (s *Spec) SkipsDefaultNetwork(fallback string) bool {
	return fallback != "" && fallback != hostNetwork && s.leavesNetworkOpen()
}

// keepsAgentsNetwork reports whether a job is on its agents' network without having asked for it. Its clients expect it there.
func keepsAgentsNetwork(j *Job) bool {
	return j != nil && !j.Purge && len(j.Spec().Task.Networks) == 0 && !j.Spec().HostNetwork
}

// leavesNetworkOpen reports whether a default network can apply.
func (s *Spec) leavesNetworkOpen() bool {
	t := &s.Task
	namesNetwork := func(p string) bool { return strings.HasPrefix(p, "network=") || strings.HasPrefix(p, "net=") }
	return t.Image != "" && len(t.Networks) == 0 && !s.HostNetwork && s.Meta[AppKey] == "" &&
		!slices.ContainsFunc(t.DockerParameters, namesNetwork) && !s.allowsWindows()
}

// allowsWindows reports whether the job has constraints on the operating system, and Windows keeps them.
func (s *Spec) allowsWindows() (allowed bool) {
	const windows = "windows"
	for _, c := range s.Constraints {
		if c.Attribute != "os" {
			continue
		}
		if c.Is != "" && c.Is != windows {
			return false
		}
		if c.Like+c.Unlike != "" {
			if pattern, _, err := c.Pattern(); err != nil || pattern.MatchString(windows) != (c.Like != "") {
				return false
			}
		}
		allowed = allowed || c.selects()
	}
	return allowed
}
