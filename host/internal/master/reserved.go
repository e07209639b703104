package master

import (
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Reservations and volumes take about five times the size of their descriptions in the master's memory. That's charged to agents, but in a
// large cluster, it adds up. So whatever a principal has beyond usualReserved on each agent counts toward a limit for the whole cluster.
const (
	usualReserved = 4 << 10
	// That limit is max_principal_memory divided by reservedShare.
	reservedShare = 8
	// Each range counts extra, because it makes everybody's offers larger. With its own 24 bytes, the limit has room for Master.maxRanges.
	reservedRangeExtra = rangeShare/reservedShare - 24
)

// countReserved updates how much each principal has beyond usualReserved on an agent. The caller must be allowed to modify the agent.
func (m *Master) countReserved(a *Agent, total resource.Resources) {
	for principal, size := range a.excess {
		addTo(m.excess, principal, -size)
	}
	a.excess = excessReserved(total)
	for principal, size := range a.excess {
		addTo(m.excess, principal, size)
	}
}

// excessReserved returns how many bytes each principal's reservations and volumes take beyond usualReserved.
func excessReserved(total resource.Resources) map[string]int {
	if total.Size()+reservedRangeExtra*countRanges(total) <= usualReserved {
		return nil
	}
	sizes := map[string]int{}
	for r := range conversion.Kept(total).All() {
		sizes[madeBy(&r)] += r.Size() + reservedRangeExtra*len(r.Ranges)
	}
	for principal, size := range sizes {
		if sizes[principal] -= usualReserved; size <= usualReserved {
			delete(sizes, principal)
		}
	}
	return sizes
}

// checkReserved returns an error if a conversion would give a principal too many reservations and volumes in the cluster. That needn't be
// the caller, who can also split the ranges that others have reserved.
func (m *Master) checkReserved(a *Agent, principal string, c conversion.Conversion) error {
	total, err := c.Apply(a.reported)
	if err != nil || principal == "" {
		return err
	}
	after, most, affected := excessReserved(total), m.cfg.MaxPrincipalBytes/reservedShare, []string{principal}
	for r := range c.From.NonShared().All() {
		if len(r.Ranges) > 0 && r.IsDynamicallyReserved() {
			affected = append(affected, madeBy(&r))
		}
	}
	for _, p := range affected {
		if more := after[p] - a.excess[p]; more > 0 && m.excess[p]+more > most {
			return mesosErrorf("Principal '%s' has too many reservations and volumes: their descriptions may take %d bytes on each agent, and %d more "+
				"in the whole cluster. Each range of ports counts as %d bytes, so keep reserved ports consecutive (an operator can raise max_principal_memory)",
				p, usualReserved, most, rangeShare/reservedShare)
		}
	}
	return nil
}
