package launcher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/initclient"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const ending = "the container is ending"

// Probe starts a probe; see containerizer.Containerizer.
func (l *Launcher) Probe(_ context.Context, id string, p containerizer.Probe) {
	if c := l.find(id); c != nil {
		l.spawn(func() { l.emit(l.probe(c, p)) })
	}
}

// answerPatience is how long past a probe's timeout the launcher waits for the runtime's answer. If the runtime hangs,
// that doesn't count as a failure of the container.
const answerPatience = 10 * time.Second

// maxProbeOutput limits the bytes of a probe's output that go into a task's status.
const maxProbeOutput = 300

func (l *Launcher) probe(c *container, p containerizer.Probe) containerizer.Probed {
	ctx := c.ctx
	if p.Timeout > 0 {
		var stop func()
		ctx, stop = context.WithTimeout(ctx, max(p.Timeout, p.Timeout+answerPatience)) // the sum can overflow
		defer stop()
	}
	began := time.Now()
	result, err := l.attempt(ctx, c, p)
	out := containerizer.Probed{ID: c.id, Index: p.Index, Status: result.StatusCode + result.Exit.WaitStatus()}
	if p.KeepOutput {
		out.Output = display.Excerpt(result.Output, maxProbeOutput)
		out.OutputLost = err == nil && out.Output == "" && (result.TimedOut || c.recorded().Guest || c.runBy() != l.builtIn)
	}
	switch {
	case c.ctx.Err() != nil || c.reached(ended):
		out.Outcome, out.Message = containerizer.ProbeSkipped, ending
	case l.wasPaused(c, began):
		out.Outcome, out.Message = containerizer.ProbeSkipped, "a snapshot is being taken of a volume"
	case err != nil:
		out.Outcome, out.Message = containerizer.ProbeSkipped, err.Error()
	case result.TimedOut:
		out.Outcome, out.Message = containerizer.ProbeTimedOut, fmt.Sprintf("timed out after %v", p.Timeout)
	case result.Failure != "":
		out.Outcome, out.Message = containerizer.ProbeFailed, result.Failure
	}
	return out
}

// attempt has the container's runtime run a probe. If that runtime can't run network probes, the built-in runtime runs them instead.
func (l *Launcher) attempt(ctx context.Context, c *container, p containerizer.Probe) (none isolator.CheckResult, err error) {
	i, r, ability := c.runBy(), c.recorded(), isolator.CanCheckCommands
	if i == nil {
		return none, errors.New("the container hasn't started")
	}
	request := isolator.CheckRequest{Index: uint32(p.Index), Quiet: p.Quiet, KeepOutput: p.KeepOutput, Tenant: c.tenant, Timeout: p.Timeout} //nolint:gosec // it's small
	if !runsCommand(p) {
		if ability = isolator.CanCheckNetworks; !i.can(ability) {
			i = l.builtIn
		}
		request.Scheme, request.Address, request.Path, request.Network = schemeOf(p), addressOf(ctx, p, r.Networks), p.Path, c.network()
	}
	request.Container = c.forIsolator(l.config.Instance, i)
	if err = i.down(); err == nil && r.Guest && runsCommand(p) { // version 1 guests need a user lookup for each command
		request.Identity, err = l.identity(ctx, c, "")
	}
	if checker, ok := as[isolator.Checker](i, ability); err != nil {
		return none, err
	} else if ok {
		return checker.Check(ctx, request)
	}
	return request.Within(ctx, func(ctx context.Context) (isolator.CheckResult, error) { return l.checkByExec(ctx, c, request) })
}

func schemeOf(p containerizer.Probe) string {
	switch {
	case p.Kind == containerizer.ProbeTCP:
		return "tcp"
	case p.TLS:
		return "https"
	}
	return "http"
}

func addressOf(ctx context.Context, p containerizer.Probe, networks []isolator.NetworkAddresses) string {
	ip, own := windowsAddress(networks)
	if !own && p.Host != "" {
		ip, own = taskAddress(ctx, p.Host, networks)
		if own && p.Local && len(networks) == 0 {
			ip, own = localAddress(ip)
		}
	}
	if !own {
		if ip = netip.AddrFrom4([4]byte{127, 0, 0, 1}); p.IPv6 {
			ip = netip.IPv6Loopback()
		}
	}
	return netip.AddrPortFrom(ip, p.Port).String()
}

// lookupTimeout limits the DNS lookup before a probe. It's short, so that the lookup uses little of the extra time (answerPatience).
const lookupTimeout = 2 * time.Second

// taskAddress returns the address at which clients reach a container: its address in its first network, or the agent's address
// if it has no network. Probes connect from inside the container's network, so they can't reach more than the container can.
func taskAddress(ctx context.Context, host string, networks []isolator.NetworkAddresses) (_ netip.Addr, ok bool) {
	if len(networks) > 0 {
		if len(networks[0].Addresses) == 0 {
			return netip.Addr{}, false
		}
		address, err := netip.ParseAddr(networks[0].Addresses[0])
		return address, err == nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // if the lookup fails, the probe uses loopback
	if len(found) == 0 {
		return netip.Addr{}, false
	}
	firstV4 := slices.IndexFunc(found, func(a netip.Addr) bool { return a.Unmap().Is4() })
	return found[max(firstV4, 0)].Unmap(), true
}

// localAddress returns ip if it's one of the machine's addresses. Any other ip is a NAT address, which a machine behind
// the NAT often can't reach. In that case, localAddress returns the source address of the machine's route to ip.
func localAddress(ip netip.Addr) (_ netip.Addr, ok bool) {
	bound, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		_ = bound.Close()
		return ip, true
	}
	routed, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 1))) // dialing UDP only picks a route
	if err != nil {
		return netip.Addr{}, false
	}
	defer routed.Close()
	source, err := netip.ParseAddrPort(routed.LocalAddr().String())
	return source.Addr(), err == nil
}

// windowsAddress returns the address of a Windows container. The agent can't enter such a container to reach its loopback interface.
func windowsAddress(networks []isolator.NetworkAddresses) (_ netip.Addr, ok bool) {
	if !onWindows || len(networks) == 0 || len(networks[0].Addresses) == 0 {
		return netip.Addr{}, false
	}
	address, err := netip.ParseAddr(networks[0].Addresses[0])
	return address, err == nil
}

func (m *merged) joinedNetwork() string {
	for _, n := range m.Namespaces {
		if n.Type == isolator.NetworkNamespace {
			return n.Path
		}
	}
	return ""
}

func runsCommand(p containerizer.Probe) bool { return p.Kind == containerizer.ProbeCommand }

const ptrace = 1 << 19

// traces reports whether the container could use ptrace to take over processes with more rights than its own.
func (m *merged) traces(c *capabilitySets) bool {
	// In an image, root can gain capabilities by setting file capabilities on a program. So can other users, if setuid programs work.
	ownsPrograms := (m.owner == nil || m.trust != containerizer.AsUser) && len(m.RootFS) > 0
	return c.Permitted&ptrace != 0 || ownsPrograms && c.Bounding&ptrace != 0
}

// checkCommands returns the commands for a container's probes, indexed like the probes, or nil if no probe has a
// command. If the runtime can't store commands, checkCommands saves them in the container's record and returns nil.
func (l *Launcher) checkCommands(i *isolatorState, c *container, m *merged, traces bool) ([]isolator.Command, error) {
	able := i.can(isolator.CanCheckCommands)
	switch {
	case traces && slices.ContainsFunc(c.spec.Probes, runsCommand): // the container could ptrace the privileged process that starts checks
		return nil, errors.New("a container with CAP_SYS_PTRACE can't have checks of type COMMAND: use HTTP or TCP")
	case traces:
		m.skipImageCheck("the container has CAP_SYS_PTRACE")
	case !able:
		m.skipImageCheck("isolator " + i.Name + " starts the container")
	default:
		m.addImageCheck(c)
	}
	if !slices.ContainsFunc(c.spec.Probes, runsCommand) {
		return nil, nil
	}
	all := make([]isolator.Command, len(c.spec.Probes))
	for n, p := range c.spec.Probes {
		if runsCommand(p) {
			all[n] = commandOf(p.Command)
		}
	}
	if able {
		return all, nil
	}
	probes, err := initclient.Probes(all)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.record.Probes = probes
	return nil, err
}

// checkProbes returns an error if the agent can't safely run the checks of a container that a plugin created. The
// container may be a virtual machine whose host process is in the agent's network. Checks would then run in the agent's
// network too, and the task could use them to reach other services there.
func (l *Launcher) checkProbes(i *isolatorState, s *containerizer.Spec, plan *merged, pid int) error {
	if _, ok := windowsAddress(plan.Networks); ok || i.can(isolator.CanCheckNetworks) {
		return nil
	}
	for _, p := range s.Probes {
		switch {
		case runsCommand(p):
		case pid == 0:
			return fmt.Errorf("isolator %q starts this container elsewhere, so it can't have checks", i.Name)
		case !hasPort(s.Resources, p.Port) && !(l.config.Namespaces && hasOwnNetwork(pid)):
			return fmt.Errorf("isolator %q starts this container in the agent's network, so the port of its check, %d, must be among its resources",
				i.Name, p.Port)
		}
	}
	return nil
}

func hasPort(all resource.Resources, port uint16) bool {
	for r := range all.All() {
		if r.Name == "ports" && slices.ContainsFunc(r.Ranges, func(x resource.Range) bool {
			return x.Begin <= uint64(port) && uint64(port) <= x.End
		}) {
			return true
		}
	}
	return false
}
