package job

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Port is a port that an instance listens on. Unless it's private, it's published on the instance's agent.
type Port struct {
	Name string `json:"name" hcl:"name,label"`
	// Static is a fixed number among the agent's `ports`. By default, any free one is used.
	Static int `json:"static,omitempty" hcl:"static,optional"`
	// Prefer is like `static`, but if the instance's agent doesn't offer this number, or it's in use there, any free one is used.
	Prefer int `json:"prefer,omitempty" hcl:"prefer,optional"`
	// Keep makes an instance wait for the number in `prefer` if any agent offers it, and return to the machine of the instance that it
	// replaces. That one must stop first, so the job gets `max_surge = 0`.
	Keep bool `json:"keep,omitempty" hcl:"keep,optional"`
	// To is where a task with a network of its own listens. By default, it's the same number as on the agent.
	To int `json:"to,omitempty" hcl:"to,optional"`
	// Listen is like `to`, for a program that takes its port from $PORT or $PORT_NAME: those variables have this number, too. On the
	// agent's network, it's ignored, so the same file works on every network.
	Listen int `json:"listen,omitempty" hcl:"listen,optional"`
	// Protocol is "tcp", "udp" or "tcp,udp".
	Protocol string `json:"protocol,omitempty" hcl:"protocol,optional"`
	// Private publishes nothing on the agent. The team's jobs, routes, checks and `mezzo forward` reach the port in the container. It
	// needs `listen` or `to`. On the agent's network, it's ignored, and only there does `prefer` apply.
	Private bool `json:"private,omitempty" hcl:"private,optional"`
	// HostIP publishes the port only at this IPv4 address of the agent, or at several, separated by commas. Instances run only on an agent
	// that has them all. It puts the task on the network "cluster".
	HostIP string `json:"host_ip,omitempty" hcl:"host_ip,optional"`
}

// HostIPs returns the addresses in HostIP.
func (p Port) HostIPs() []string {
	if p.HostIP == "" {
		return nil
	}
	return strings.Split(p.HostIP, ",")
}

// Bind returns the port as an instance has it. The number is 0 if the scheduler has yet to choose it.
func (p Port) Bind() BoundPort {
	first, _, _ := strings.Cut(p.HostIP, ",")
	bound := BoundPort{Name: p.Name, Number: p.Static, Protocol: p.Protocol, Private: p.Private, HostIP: first}
	if p.Private {
		bound.Number = cmp.Or(p.To, p.Listen)
	}
	return bound
}

// BoundPort is a port on an instance's agent, or a private port in its container.
type BoundPort struct {
	Name     string `json:"name"`
	Number   int    `json:"number"`
	Protocol string `json:"protocol"`
	// Private is set if the port isn't published. Number is then the port in the container.
	Private bool `json:"private,omitempty"`
	// HostIP is where the port is published, if that isn't at all of the agent's addresses.
	HostIP string `json:"host_ip,omitempty"`
}

// PublishedPorts returns the instance's ports that aren't private.
func (i *Instance) PublishedPorts() []BoundPort {
	isPrivate := func(p BoundPort) bool { return p.Private }
	if !slices.ContainsFunc(i.Ports, isPrivate) {
		return i.Ports
	}
	return slices.DeleteFunc(slices.Clone(i.Ports), isPrivate)
}

// PortNumbers returns the ports that the instance takes from its agent. Two of its Ports can have the same number, one for each protocol.
func (i *Instance) PortNumbers() (numbers []int) {
	for _, p := range i.PublishedPorts() {
		numbers = append(numbers, p.Number)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
}

// AddressOf returns HOST:PORT for one of the instance's published ports.
func (i *Instance) AddressOf(p BoundPort) string {
	host := cmp.Or(p.HostIP, i.Address)
	if strings.Contains(host, ":") { // the scheduler's core must not depend on package net
		host = "[" + host + "]"
	}
	return host + ":" + strconv.Itoa(p.Number)
}

func (t *Task) hasHostIPs() bool {
	return slices.ContainsFunc(t.Ports, func(p Port) bool { return p.HostIP != "" })
}

// checkPublishing checks the settings that limit where ports are open.
func (t *Task) checkPublishing(p *problems) {
	const mostHostIPs = 8
	if t.hasHostIPs() {
		t.joinCluster(p, "a job with a port that has host_ip")
	}
	byNumber := map[int]string{}
	for _, port := range t.Ports {
		p.require(!t.IsPod() || !port.Private && port.HostIP == "", "the ports of a pod can't have private or host_ip")
		p.require(!port.Private || port.Static == 0 && !port.Keep && port.HostIP == "",
			"port %.40q is private, so it can't have static, keep or host_ip", port.Name)
		p.require(!port.Private || cmp.Or(port.To, port.Listen) != 0, "port %.40q is private, so it needs its number in listen", port.Name)
		p.between("the number of addresses in port.host_ip", len(port.HostIPs()), 0, mostHostIPs)
		for _, text := range port.HostIPs() {
			address, _ := netip.ParseAddr(text)
			p.require(address.Is4() && address.IsGlobalUnicast(),
				"port.host_ip must be an agent's IPv4 address other than loopback, such as 192.168.7.7, not %.40q", text)
		}
		if other, shared := byNumber[port.Static]; shared && port.Static != 0 {
			p.require(other == port.HostIP, "the ports with the number %d need the same host_ip", port.Static)
		}
		byNumber[port.Static] = port.HostIP
	}
}

// defaultCheckedPort sends the checks that name no port to the first route's, if the task has no ports. Call it after normalizeRoutes.
func (s *Spec) defaultCheckedPort() {
	t := &s.Task
	if len(t.Ports) > 0 || len(s.Routes) == 0 {
		return
	}
	checks := []*Check{t.Ready, t.Watch}
	for n := range t.Health {
		checks = append(checks, &t.Health[n])
	}
	for _, c := range checks {
		if c != nil && !c.IsCommand() && c.Number == 0 {
			c.Port = cmp.Or(c.Port, s.Routes[0].Port)
		}
	}
}

// IsPrivate reports whether the named port is private.
func (t *Task) IsPrivate(port string) bool {
	n := t.PortIndex(port)
	return n >= 0 && t.Ports[n].Private
}
