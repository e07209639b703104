package master

import (
	"github.com/mezzo-cluster/mezzo/host/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Reservations and volumes take about five times the size of their descriptions in the master's memory. That's charged to agents, but in a
// large cluster, it adds up. So whatever a principal has beyond usualReserved on each agent counts toward a limit for the whole cluster.
const (
	usualReserved = 4 << 10
	// That limit is max_principal_memory divided by reservedShare.
	reservedShare = 8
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
	if total.Size() <= usualReserved {
		return nil
	}
	sizes := map[string]int{}
	for r := range conversion.Kept(total).All() {
		sizes[madeBy(&r)] += r.Size()
	}
	for principal, size := range sizes {
		if sizes[principal] -= usualReserved; size <= usualReserved {
			delete(sizes, principal)
		}
	}
	return sizes
}

// checkReserved returns an error if a conversion would give a principal too many reservations and volumes in the cluster.
func (m *Master) checkReserved(a *Agent, principal string, c conversion.Conversion) error {
	total, err := c.Apply(a.reported)
	if err != nil || principal == "" {
		return err
	}
	more, most := excessReserved(total)[principal]-a.excess[principal], m.cfg.MaxPrincipalBytes/reservedShare
	if more > 0 && m.excess[principal]+more > most {
		return mesosErrorf("Principal '%s' has too many reservations and volumes: their descriptions may take %d bytes on each agent, and %d more "+
			"in the whole cluster (an operator can raise max_principal_memory)", principal, usualReserved, most)
	}
	return nil
}
