//go:build linux

package cni

import (
	"context"
	"net/netip"
	"slices"

	"github.com/mezzo-cluster/mezzo/plugins/internal/flow"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// flowsOf returns the flows that a connection's port mappings have redirected, or nil if there can't be any.
func (i *Isolator) flowsOf(c isolator.Container, from connection) []flow.Set {
	ports := union(from.hostPorts())
	switch {
	case len(ports) == 0:
		return nil
	case len(from.Addresses) > 0:
		return []flow.Set{{Ports: ports, Match: func(to netip.Addr) bool { return slices.Contains(from.Addresses, to.String()) }}}
	case i.isStale(c):
		// An interrupted launch hasn't recorded its addresses. All flows to the ports are its own until they have a new owner, which
		// can happen before the sweep ends.
		return []flow.Set{{Ports: ports, Match: func(netip.Addr) bool { return i.isStale(c) }}}
	default:
		return nil
	}
}

// endFlows makes the kernel forget flows. Call it after removing their mappings. The kernel consults the firewall only for a flow's first
// packet, so clients of the ports' next owner would still be sent to the old address. endFlows can be slow, so don't hold a slot or a lock.
// It returns an error only if ctx has ended.
func (i *Isolator) endFlows(ctx context.Context, principal string, flows []flow.Set) error {
	if len(flows) == 0 {
		return nil
	}
	err := i.sweeper.Delete(ctx, principal, flows)
	if err != nil && ctx.Err() == nil { // another try wouldn't help if the kernel lacks the module
		i.log.Warn("could not end the flows to a container's mapped ports; is nf_conntrack_netlink available?", "error", err)
		return nil
	}
	return err
}
