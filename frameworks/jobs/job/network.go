package job

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// hostNetwork is the network name that a job uses to run directly on its agents' network.
const hostNetwork = "host"

// Site is what a scheduler knows about its cluster's networks. An operator's own CNI networks may be named "cluster" or
// "host", so these names have a special meaning only if the operator has opted in. In the zero Site, neither name is special.
type Site struct {
	// Default is the scheduler's default network, which is only for jobs with an image. It can be empty.
	Default string
	// TeamDefault is the team's default network, which is for all jobs. If it's set, it replaces Default.
	TeamDefault string
	// HasCluster is set if an agent has Mezzo's "cluster" network.
	HasCluster bool
}

// OnCluster reports whether the task is on Mezzo's "cluster" network. A CNI network of the same name doesn't count.
func (t *Task) OnCluster() bool { return t.ClusterNetwork || t.needsCluster() }

// needsCluster reports whether the task has a setting that works only on Mezzo's "cluster" network.
func (t *Task) needsCluster() bool {
	return len(t.Routed)+len(t.Expose)+len(t.PrivateNetworks) > 0 || t.FrontDoor != nil || t.hasHostIPs()
}

// InnerPorts returns an instance's ports with the numbers that they have inside its container.
func (t *Task) InnerPorts(i *Instance) []BoundPort {
	ports := slices.Clone(i.Ports)
	for n := range min(len(ports), len(t.Ports)) {
		ports[n].Number, ports[n].HostIP = cmp.Or(t.Ports[n].To, ports[n].Number), ""
	}
	return ports
}

// checkNetworks must be called after every step that can add a network.
func (s *Spec) checkNetworks(p *problems) {
	t := &s.Task
	p.require(!s.HostNetwork || len(t.Networks) == 0, `the network "host" doesn't go with other networks, or with blocks that need the network %q`, clusternet.Name)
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

// ChooseNetwork resolves the special network names in a normalized spec and applies the default network. It's
// idempotent. Pass a nil stored job if the job is new. This work can't be part of Normalize, because clients call
// Normalize too, and they don't know the site or the stored job.
func (s *Spec) ChooseNetwork(site Site, stored *Job) error {
	t, before := &s.Task, &Spec{}
	if stored != nil && !stored.Purge {
		before = stored.Spec()
	}
	if err := s.chooseHostNetwork(site, before); err != nil {
		return err
	}
	if name := s.DefaultNetwork(site); name != "" && !keepsAgentsNetwork(stored) {
		t.Networks = []string{name}
	}
	if t.Hostname != "" && t.Image == "" && len(t.Networks) == 0 {
		return fmt.Errorf("%w %q: %s", ErrInvalid, s.Name, hostnameNeedsNetworks)
	}
	// HasCluster isn't enough, because a new leader may not have listed the agents yet. So also check if the stored job uses "cluster".
	isMezzos := site.HasCluster || site.Default == clusternet.Name || site.TeamDefault == clusternet.Name || before.Task.OnCluster()
	t.ClusterNetwork = t.needsCluster() || isMezzos && slices.Contains(t.Networks, clusternet.Name)
	if t.ClusterNetwork && len(t.Networks) > 1 {
		return fmt.Errorf("%w %q: the network %q doesn't go with other networks", ErrInvalid, s.Name, clusternet.Name)
	}
	s.identifyPrivateNetworks()
	return s.chooseInnerPorts()
}

// chooseHostNetwork replaces "host" in Networks with the HostNetwork flag, so that a task with Networks always has its
// own network. It does nothing if "host" is a CNI network, or for a Marathon app, which selects the host's network with a
// network mode. The "before" argument is the job's stored spec.
func (s *Spec) chooseHostNetwork(site Site, before *Spec) error {
	t := &s.Task
	isAgents := (site != Site{} || before.HostNetwork) && !slices.Contains(before.Task.Networks, hostNetwork)
	if !isAgents || !slices.Contains(t.Networks, hostNetwork) || s.Meta[AppKey] != "" {
		return nil
	}
	s.HostNetwork = true
	t.Networks = slices.DeleteFunc(slices.Clone(t.Networks), func(name string) bool { return name == hostNetwork })
	if len(t.Networks) == 0 {
		t.Networks = nil
	}
	return s.Normalize() // normalize again, because a gang on the agents' network needs GangPort added
}

// chooseInnerPorts applies Port.Listen and Port.Private, once the task's networks are known.
func (s *Spec) chooseInnerPorts() error {
	t := &s.Task
	t.Ports = slices.Clone(t.Ports)
	for n := range t.Ports {
		switch port := &t.Ports[n]; {
		case len(t.Networks) > 0 && port.Private:
			port.To, port.Prefer = cmp.Or(port.To, port.Listen), 0
		case len(t.Networks) > 0:
			port.To = cmp.Or(port.To, port.Listen)
		case port.To != 0:
			return fmt.Errorf("%w %q: %s", ErrInvalid, s.Name, toNeedsNetworks)
		default:
			port.Listen, port.Private = 0, false
		}
	}
	return nil
}

// DefaultNetwork returns the network that a new job with this spec would get by default, or "". If the spec has been
// through ChooseNetwork, the result is "", unless this is an existing job that was left on its agents' network.
func (s *Spec) DefaultNetwork(site Site) string {
	name := site.TeamDefault
	if name == "" && s.Task.Image != "" {
		name = site.Default
	}
	if name == hostNetwork || !s.leavesNetworkOpen() {
		return ""
	}
	return name
}

// keepsAgentsNetwork reports whether a stored job uses its agents' network by default. A new default network doesn't
// apply to such a job, because moving the job could cut off its clients.
func keepsAgentsNetwork(j *Job) bool {
	return j != nil && !j.Purge && len(j.Spec().Task.Networks) == 0 && !j.Spec().HostNetwork
}

// leavesNetworkOpen reports whether the spec leaves the choice of network to the scheduler, so that a default can apply.
func (s *Spec) leavesNetworkOpen() bool {
	t := &s.Task
	namesNetwork := func(p string) bool { return strings.HasPrefix(p, "network=") || strings.HasPrefix(p, "net=") }
	return len(t.Networks) == 0 && !s.HostNetwork && s.Meta[AppKey] == "" &&
		!slices.ContainsFunc(t.DockerParameters, namesNetwork) && !s.allowsWindows()
}

// allowsWindows reports whether the job has constraints on the operating system, and Windows satisfies them.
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

// KeepsPorts reports whether any of the task's ports has Keep set.
func (t *Task) KeepsPorts() bool {
	return slices.ContainsFunc(t.Ports, func(p Port) bool { return p.Keep })
}

// normalizeKeptPorts makes an old instance release its Keep ports before its replacement starts. Otherwise, the replacement would
// need another machine, so the service's address would change. In a cluster with only one machine, the update would never finish.
func (s *Spec) normalizeKeptPorts(p *problems) {
	if s.Type != Service || !s.Task.KeepsPorts() {
		return
	}
	u := s.Update
	u.MaxSurge, u.MaxUnavailable = cmp.Or(u.MaxSurge, new(0)), cmp.Or(u.MaxUnavailable, 1)
	p.require(*u.MaxSurge == 0 && cmp.Or(u.Strategy, Rolling) == Rolling,
		"a port with keep needs a rolling update with max_surge = 0, because the new instance takes the old one's port; or remove keep")
}
