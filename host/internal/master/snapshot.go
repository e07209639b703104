package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// AllocatorSnapshot returns everything that an allocator needs when it starts. Updates with a Seq greater than
// the snapshot's Sequence follow it. It visits all frameworks and agents.
func (s *State) AllocatorSnapshot() allocator.Snapshot {
	updates := make([]allocator.Update, 0, s.frameworks.len()+s.agents.len()+3)
	if len(s.roles.Weights) > 0 {
		updates = append(updates, allocator.WeightsChanged{Weights: s.roles.Weights})
	}
	if len(s.roles.Quotas) > 0 {
		updates = append(updates, allocator.QuotaChanged{Quotas: s.roles.Quotas})
	}
	if s.expectedAgents > 0 {
		updates = append(updates, allocator.AgentsExpected{Count: s.expectedAgents})
	}
	for f := range s.Frameworks() {
		updates = append(updates, allocator.FrameworkAdded{Framework: f.forAllocator()})
		if f.hasRequested {
			updates = append(updates, allocator.Waiting{Framework: f.ID, Requests: f.requests})
		}
	}
	for a := range s.Agents() {
		if !a.joining {
			updates = append(updates, allocator.AgentAdded{Agent: a.forAllocator(s.region), Uses: a.usesForAllocator()})
			updates = a.appendInUse(updates)
		}
	}
	updates = append(updates, s.lendingSnapshot()...)
	return allocator.Snapshot{Sequence: s.sequence, Updates: updates}
}

// expectOneLess tells the allocator that a recovered agent is back, or that the master no longer waits for it.
func (m *Master) expectOneLess() {
	m.expectedAgents--
	m.updateAllocator(allocator.AgentsExpected{Count: m.expectedAgents})
}

// forAllocator returns the framework as the allocator sees it.
func (f *Framework) forAllocator() allocator.Framework {
	return allocator.Framework{
		ID: f.ID, Name: f.Name, Roles: f.Roles, Suppressed: f.Suppressed, Active: f.Active, Principal: f.Principal,
		Borrowing:      f.Borrowing,
		MinAllocatable: f.constraints.least,
		Constraints:    f.constraints.constraints,
		Capabilities: allocator.Capabilities{
			RevocableResources:    f.Capabilities.Has(mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES),
			GPUResources:          f.Capabilities.Has(mesos.FrameworkInfo_Capability_GPU_RESOURCES),
			SharedResources:       f.Capabilities.Has(mesos.FrameworkInfo_Capability_SHARED_RESOURCES),
			RegionAware:           f.Capabilities.Has(mesos.FrameworkInfo_Capability_REGION_AWARE),
			ReservationRefinement: f.Capabilities.RefinedReservations(),
			MultiRole:             f.Capabilities.MultiRole(),
			PartitionAware:        f.Capabilities.PartitionAware(),
		},
	}
}

// forAllocator returns the agent as the allocator sees it.
func (a *Agent) forAllocator(region string) allocator.Agent {
	out := allocator.Agent{
		ID: a.ID, Hostname: a.Hostname, Region: a.Region, Zone: a.Zone, Remote: a.remote(region),
		Attributes: a.Attributes, Total: a.Total, Converting: a.converting, Active: a.Active,
	}
	if x := a.Maintenance; x != nil {
		out.Unavailability = &allocator.Unavailability{Start: time.Unix(0, x.Start), Duration: x.Duration}
	}
	for _, c := range a.Capabilities {
		switch c {
		case mesos.AgentInfo_Capability_MULTI_ROLE:
			out.Capabilities.MultiRole = true
		case mesos.AgentInfo_Capability_HIERARCHICAL_ROLE:
			out.Capabilities.HierarchicalRole = true
		case mesos.AgentInfo_Capability_RESERVATION_REFINEMENT:
			out.Capabilities.ReservationRefinement = true
		}
	}
	return out
}

// remote reports whether the agent is in another region than the masters. If either has no region, it returns false.
func (a *Agent) remote(region string) bool {
	return a.Region != "" && region != "" && a.Region != region
}

func (a *Agent) usesForAllocator() []allocator.Use {
	var uses []allocator.Use
	for i := range a.Uses {
		if all := sumOf(a.Uses[i].Used, a.Uses[i].Offered); !all.IsEmpty() {
			uses = append(uses, allocator.Use{Framework: a.Uses[i].Framework, Resources: all})
		}
	}
	return uses
}

// sumOf adds two parts of one agent's resources. The sum always fits because the agent's total does.
func sumOf(a, b resource.Resources) resource.Resources {
	sum, err := a.Add(b)
	if err != nil {
		panic("add resources of one agent: " + err.Error())
	}
	return sum
}
