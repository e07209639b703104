package scheduler

import (
	"errors"
	"maps"
	"net"
	"strconv"
	"sync"
	"syscall"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// noteAgents records each agent's port for addMachineProbe. Only one goroutine may call it.
func (p *prober) noteAgents(agents []*fleet.Agent) {
	ports := make(map[string]int, len(agents))
	for _, a := range agents {
		ports[a.ID] = a.Port
	}
	if known := p.agentPorts.Load(); known == nil || !maps.Equal(*known, ports) {
		p.agentPorts.Store(&ports)
	}
}

// addMachineProbe checks whether an instance is reachable by probing its agent's own port. It's the fallback for a non-batch instance on
// the "cluster" network, which may have clients there but has no forwarded port to probe. known is the instance's existing probe, or nil.
func (p *prober) addMachineProbe(i *job.Instance, known *probe) {
	key, ports := probeKey{i.ID, job.Reachable}, p.agentPorts.Load()
	switch {
	case known != nil && known.instance.Address == i.Address:
		p.probes[key] = known
	case ports != nil && (*ports)[i.Agent] != 0:
		met := i.Unmet&job.Reachable == 0
		p.probes[key] = &probe{
			Check: job.Check{Timeout: reachTimeout}, instance: i, condition: job.Reachable, ofMachine: true, met: met, passed: !met,
			address: net.JoinHostPort(i.Address, strconv.Itoa((*ports)[i.Agent])),
		}
	}
}

// machineTries has one round's attempts to connect to machines, by address.
type machineTries map[string]func() error

// share returns try, or for the probe of a machine, the attempt that all instances on that machine share.
func (m machineTries) share(b *probe, try func() error) func() error {
	if !b.ofMachine {
		return try
	}
	if m[b.address] == nil {
		m[b.address] = sync.OnceValue(try)
	}
	return m[b.address]
}

// isRefusal reports whether err is "connection refused", on Unix or Windows.
func isRefusal(err error) bool {
	const onWindows = syscall.Errno(10061) // WSAECONNREFUSED
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, onWindows)
}
