package launcher

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/initproto"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer/probe"
	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// errNoProbe marks errors that aren't the container's fault.
var errNoProbe = errors.New("reach the container")

// ending is the message for a probe that is skipped because its container is ending.
const ending = "the container is ending"

// Probe starts a probe; see containerizer.Containerizer.
func (l *Launcher) Probe(_ context.Context, id string, p containerizer.Probe) {
	if c := l.find(id); c != nil {
		l.spawn(func() { l.emit(l.probe(c, p)) })
	}
}

// visitsAtOnce limits the concurrent command checks for one principal's guests. Each needs a visitor, which uses almost a megabyte that
// isn't charged to any container.
const visitsAtOnce = 64

// connectionsAtOnce limits the concurrent HTTP and TCP checks of one principal. Each one holds a descriptor and about 25 KB until its
// server answers or it times out.
const connectionsAtOnce = 256

// enterTurn is how long a probe can keep its turn to make a socket. If it takes longer, it's waiting for the kernel.
const enterTurn = time.Second

// takeProbeTurn waits until a probe may start. If it succeeds, call done when the probe is over.
func (l *Launcher) takeProbeTurn(c *container, p containerizer.Probe) (done func(), err error) {
	r := c.recorded()
	switch {
	case !runsCommand(p):
		return l.dialing.lines.Take(c.ctx, r.tenant(), connectionsAtOnce)
	case r.Guest:
		return l.visiting.lines.Take(c.ctx, r.tenant(), visitsAtOnce)
	}
	return func() {}, nil
}

func (l *Launcher) probe(c *container, p containerizer.Probe) containerizer.Probed {
	done, err := l.takeProbeTurn(c, p) // before the timeout starts
	if err != nil {
		return containerizer.Probed{ID: c.id, Index: p.Index, Outcome: containerizer.ProbeSkipped, Message: ending}
	}
	defer done()
	// The context has no deadline, because a connection could reach that before the context says so.
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	if p.Timeout > 0 {
		defer time.AfterFunc(p.Timeout, stop).Stop()
	}
	run := l.probeNetwork
	if p.Kind == containerizer.ProbeCommand {
		run = l.probeCommand
	}
	status, err := run(ctx, c, p)
	result := containerizer.Probed{ID: c.id, Index: p.Index, Status: status}
	switch {
	case c.ctx.Err() != nil || c.reached(ended):
		result.Outcome, result.Message = containerizer.ProbeSkipped, ending
	case err == nil:
	case sdk.CodeOf(err) == sdk.Unavailable: // the isolator that runs the command is down
		result.Outcome, result.Message = containerizer.ProbeSkipped, err.Error()
	case ctx.Err() != nil:
		result.Outcome, result.Message = containerizer.ProbeTimedOut, fmt.Sprintf("timed out after %v", p.Timeout)
	case errors.Is(err, errNoProbe), errors.Is(err, probe.ErrBusy), lacksSocket(err):
		result.Outcome, result.Message = containerizer.ProbeSkipped, err.Error()
	default:
		result.Outcome, result.Message = containerizer.ProbeFailed, err.Error()
	}
	return result
}

// lacksSocket reports whether an error means that no descriptor or no port was left for a connection. Other tasks can cause that.
func lacksSocket(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.EADDRNOTAVAIL)
}

func (l *Launcher) probeNetwork(ctx context.Context, c *container, p containerizer.Probe) (int, error) {
	var dialer net.Dialer
	r := c.recorded()
	if l.config.Namespaces {
		dialer.Control = func(_, _ string, socket syscall.RawConn) error {
			// This is most of a probe's work. Hundreds at once would starve the rest of the agent.
			done, err := l.entering.takeBriefly(ctx, c, 1, enterTurn)
			if err != nil {
				return err
			}
			defer done()
			if err := moveSocket(socket, &r); err != nil {
				return fmt.Errorf("%w: %w", errNoProbe, err)
			}
			return nil
		}
	}
	return l.probing.Run(ctx, r.tenant(), func(ctx context.Context, address netip.AddrPort) (net.Conn, error) {
		if own, ok := windowsAddress(c.recorded().Networks); ok {
			address = netip.AddrPortFrom(own, address.Port())
		}
		conn, err := dialer.DialContext(ctx, "tcp", address.String())
		if errors.Is(err, syscall.EADDRNOTAVAIL) && lacksAddress(ctx, dialer, address) {
			return nil, fmt.Errorf("the container's network doesn't have the address %s", address.Addr())
		}
		return conn, err
	}, p)
}

// lacksAddress reports whether a network doesn't have a loopback address, such as ::1. Connecting fails the same way if no port is free, but binding doesn't.
func lacksAddress(ctx context.Context, dialer net.Dialer, address netip.AddrPort) bool {
	if !address.Addr().IsLoopback() {
		return false
	}
	socket, err := (&net.ListenConfig{Control: dialer.Control}).Listen(ctx, "tcp", netip.AddrPortFrom(address.Addr(), 0).String())
	if err == nil {
		_ = socket.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL)
}

// windowsAddress returns the address of a Windows container. The agent can't enter one to reach its loopback interface.
func windowsAddress(networks []isolator.NetworkAddresses) (_ netip.Addr, ok bool) {
	if !onWindows || len(networks) == 0 || len(networks[0].Addresses) == 0 {
		return netip.Addr{}, false
	}
	address, err := netip.ParseAddr(networks[0].Addresses[0])
	return address, err == nil
}

// joinedNetwork returns the path of the network namespace that the container joins, or nothing.
func (m *merged) joinedNetwork() string {
	for _, n := range m.Namespaces {
		if n.Type == isolator.NetworkNamespace {
			return n.Path
		}
	}
	return ""
}

func runsCommand(p containerizer.Probe) bool { return p.Kind == containerizer.ProbeCommand }

// ptrace is the bit of CAP_SYS_PTRACE.
const ptrace = 1 << 19

// traces reports whether the container could take over processes that have more rights than it has.
func (m *merged) traces(p *initproto.Plan) bool {
	// Root can give its programs capabilities, and other users can if the image's setuid programs work.
	ownsPrograms := (m.owner == nil || m.trust != containerizer.AsUser) && len(m.RootFS) > 0
	c := p.Capabilities
	return c != nil && (c.Permitted&ptrace != 0 || ownsPrograms && c.Bounding&ptrace != 0)
}

// addProbes adds the commands of probes to a plan that has its capabilities.
func (m *merged) addProbes(p *initproto.Plan, agent containerizer.AgentInfo, s containerizer.Spec) error {
	if !slices.ContainsFunc(s.Probes, runsCommand) {
		return nil
	}
	// mezzo-init keeps its rights to start them, so the container must not be able to control it.
	if m.traces(p) {
		return errors.New("a container with CAP_SYS_PTRACE can't have checks of type COMMAND: use HTTP or TCP")
	}
	p.Probes = make([]initproto.Hook, len(s.Probes))
	own := s.Command.Environment
	for i, one := range s.Probes {
		if runsCommand(one) {
			s.Command.Environment = slices.Concat(own, one.Command.Environment)
			path, args := commandLine(one.Command)
			p.Probes[i] = initproto.Hook{Path: path, Args: args, Env: m.environment(agent, s)}
		}
	}
	return nil
}

// commandProbes returns the commands of probes by their index, for a container without a mezzo-init to keep them.
func commandProbes(all []containerizer.Probe) ([]notedProbe, error) {
	if !slices.ContainsFunc(all, runsCommand) {
		return nil, nil
	}
	noted, room := make([]notedProbe, len(all)), maxNoted
	for i, p := range all {
		if runsCommand(p) {
			path, args := commandLine(p.Command)
			noted[i].Command = newTexts(append([]string{path}, args...), &room)
			noted[i].Env = newTexts(containerizer.WithVariables(nil, p.Command.Environment), &room)
		}
	}
	if room < 0 {
		return nil, fmt.Errorf("run checks of type COMMAND: %w", errTooLarge)
	}
	return noted, nil
}

// checkProbes returns an error if the agent can't or mustn't connect to a container that a plugin has made. Such a
// container may be a virtual machine whose process is in the agent's network although the task is not. Its checks must not
// reach other services there.
func (r *pluginRuntime) checkProbes(s *containerizer.Spec, plan *merged, pid int) error {
	if _, ok := windowsAddress(plan.Networks); ok {
		return nil
	}
	for _, p := range s.Probes {
		switch {
		case runsCommand(p):
		case pid == 0:
			return fmt.Errorf("isolator %q starts this container elsewhere, so it can't have checks", r.isolator.Name)
		case !hasPort(s.Resources, p.Port) && !(r.launcher.config.Namespaces && hasOwnNetwork(pid)):
			return fmt.Errorf("isolator %q starts this container in the agent's network, so the port of its check, %d, must be among its resources",
				r.isolator.Name, p.Port)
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
