//go:build linux

package filter

import (
	"net/netip"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
	"github.com/mezzo-cluster/mezzo/plugins/internal/flow"
)

type selector func(flow.Flow) bool

// flowsTo selects a container's stale flows for deletion. The member is nil if the container ended while the plugin was down.
//
// It returns nil for a container without forwarded, exposed or routed ports. Only its group's peers can reach such a
// container, and the address stays with that group, so leftover flows are harmless.
func flowsTo(address netip.Addr, m *member) selector {
	if m == nil || m.Downloading { // an internal container must not inherit a download's way out
		return func(f flow.Flow) bool { return f.Server == address || f.Client == address }
	}
	if len(m.Forwards)+len(m.Labels.Exposures)+len(m.Labels.Routed)+len(m.Labels.FrontDoor) == 0 {
		return nil
	}
	return func(f flow.Flow) bool { return f.Server == address }
}

// flowsBefore selects UDP flows to c's ports that started before the ports were forwarded. Such flows would never reach the container.
func flowsBefore(c Container) selector {
	ports := map[uint16]bool{}
	for _, forward := range c.Forwards {
		if forward.Protocol == clusternet.UDP {
			ports[forward.MachinePort] = true
		}
	}
	if len(ports) == 0 {
		return nil
	}
	local := machineAddresses()
	return func(f flow.Flow) bool {
		return f.Protocol == unix.IPPROTO_UDP && ports[f.Port] && !f.Redirected && (f.Server.IsLoopback() || local[f.Server])
	}
}

func flowsOfLostBlocks(older, newer *leases) selector {
	lost := func(address netip.Addr) bool {
		group := older.groupOf(address)
		return group != "" && group != newer.groupOf(address)
	}
	return func(f flow.Flow) bool { return lost(f.Client) || lost(f.Server) }
}

// endFlows deletes the selected flows from conntrack. Changing the rules isn't enough, because only a flow's first packet is checked.
func (f *Filter) endFlows(s selector) {
	if s == nil {
		return
	}
	if err := f.sweeper.sweep(s); err != nil {
		f.config.Log.Warn("could not end stale flows; is nf_conntrack_netlink available?", "error", err)
	}
}

// sweeper deletes flows. Each deletion scans the kernel's whole conntrack table, so waiting callers share the next scan.
type sweeper struct {
	passing sync.Mutex
	mu      sync.Mutex
	waiting []selector
}

// sweep deletes the selected flows, and returns once they're gone. Concurrent callers may share one conntrack scan. If
// that scan fails, only the caller that ran it gets the error.
func (s *sweeper) sweep(own selector) error {
	s.mu.Lock()
	s.waiting = append(s.waiting, own)
	s.mu.Unlock()

	s.passing.Lock()
	defer s.passing.Unlock()
	s.mu.Lock()
	selectors := s.waiting
	s.waiting = nil
	s.mu.Unlock()
	if len(selectors) == 0 {
		return nil
	}
	return flow.Delete(func(f flow.Flow) bool {
		return slices.ContainsFunc(selectors, func(selects selector) bool { return selects(f) })
	})
}
