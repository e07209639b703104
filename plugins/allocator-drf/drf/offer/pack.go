package offer

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
)

// packGPUs reorders the agents that have free GPUs. The cycle's other agents keep their places.
//
// While a GPU guarantee is unmet, only some free GPUs can go into ordinary offers; the rest can only be lent. Ordinary offers
// take their GPUs from the first agents in the cycle. So the agents that are best for ordinary tasks go first, until their GPUs
// cover those offers. The remaining agents follow in reverse order, which puts the best agents for lending next.
func (o *Offerer) packGPUs(agents []*cluster.Agent) {
	gpus, known := o.cluster.Names.Index["gpus"]
	if !known || o.cluster.Quotas.Required.Get(gpus) == 0 {
		return
	}
	var places []int
	var sorted []*cluster.Agent
	uses := make(map[*cluster.Agent]cluster.GPUUse)
	for i, ag := range agents {
		if ag.Active && ag.Spare.Get(gpus) > 0 {
			places, sorted = append(places, i), append(sorted, ag)
			uses[ag] = ag.GPUUse(gpus)
		}
	}
	slices.SortStableFunc(sorted, func(x, y *cluster.Agent) int { return uses[x].Compare(uses[y]) })
	forLoans := sorted
	for room := o.ordinaryRoom(gpus); room > 0 && len(forLoans) > 0; forLoans = forLoans[1:] {
		room -= forLoans[0].Spare.Get(gpus)
	}
	slices.SortStableFunc(forLoans, func(x, y *cluster.Agent) int { return uses[y].Compare(uses[x]) })
	for i, place := range places {
		agents[place] = sorted[i]
	}
}

// ordinaryRoom estimates how much of a resource can be offered outright, rather than lent. That's the amount that no
// guarantee needs, plus the unmet guarantees of the roles that want offers.
func (o *Offerer) ordinaryRoom(name int) int64 {
	room, counted := max(o.cluster.Quotas.Surplus(name), 0), make(map[*quota.Role]bool)
	o.cluster.Tree.Walk(o.cluster.Tree.Root, o.cluster.BelowGuarantee, func(c *cluster.Client) bool {
		if !counted[c.Node.Quota] {
			counted[c.Node.Quota] = true
			room += c.Node.Quota.Unmet(name)
		}
		return true
	})
	return room
}
