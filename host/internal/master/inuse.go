package master

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// useRef identifies a framework's Use on an agent.
type useRef struct{ framework, agent string }

// usedChanged records that a framework's resource usage on an agent has changed. The allocator is told at the end of
// the step, so an ACCEPT with many tasks causes only one update.
func (m *Master) usedChanged(framework, agent string) {
	ref := useRef{framework, agent}
	if n := len(m.changedUses); n == 0 || m.changedUses[n-1] != ref {
		m.changedUses = append(m.changedUses, ref)
	}
}

// agentAdded tells the allocator about a new agent, and what runs there.
func (m *Master) agentAdded(a *Agent) {
	m.updateAllocator(allocator.AgentAdded{Agent: a.forAllocator(m.region), Uses: a.usesForAllocator()})
	for i := range a.Uses {
		m.usedChanged(a.Uses[i].Framework, a.ID)
	}
}

// reportUses tells the allocator about this step's changes in resource usage. It runs even if the step has reached its
// work limit (StepBudget), because each change already counted toward that limit.
func (m *Master) reportUses() {
	for _, ref := range m.changedUses {
		a := m.agents.tree.get(ref.agent)
		if a == nil || a.joining {
			continue
		}
		update := allocator.InUse{Framework: ref.framework, Agent: ref.agent}
		if i, found := slices.BinarySearchFunc(a.Uses, ref.framework, compareUse); found {
			update.Resources = shortened(a.Uses[i].Used)
		}
		m.changed()
		m.sequence++
		m.out = append(m.out, AllocatorUpdate{Seq: m.sequence, Update: update})
	}
	m.changedUses = m.changedUses[:0]
}

// appendInUse appends an allocator.InUse update for each framework that uses resources on the agent.
func (a *Agent) appendInUse(updates []allocator.Update) []allocator.Update {
	for i := range a.Uses {
		if u := &a.Uses[i]; !u.Used.IsEmpty() {
			updates = append(updates, allocator.InUse{Framework: u.Framework, Agent: a.ID, Resources: shortened(u.Used)})
		}
	}
	return updates
}

// shortened reduces a large set of resources to its totals per role, and leaves a small set unchanged. A tenant's volume
// descriptions can take megabytes, and they'd otherwise be sent to the allocator whenever one of the tenant's tasks starts or ends.
func shortened(used resource.Resources) resource.Resources {
	if used.Size() <= largeUse {
		return used
	}
	var all []resource.Resource
	add := func(role string, r resource.Resources, revocable bool) {
		for name, amount := range r.Scalars().All() {
			all = append(all, resource.Resource{Name: name, Kind: resource.KindScalar, Scalar: amount, Role: role, Revocable: revocable})
		}
	}
	for role, r := range used.ByAllocationRole {
		add(role, r.NonRevocable(), false)
		add(role, r.Revocable(), true)
	}
	amounts, _ := resource.New(all...) // empty if an agent has reported impossible amounts
	return amounts
}
