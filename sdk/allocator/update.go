package allocator

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Update is a change in the cluster. It's one of these types: AgentAdded, AgentChanged,
// AgentRemoved, AgentsExpected, FrameworkAdded, FrameworkChanged, FrameworkRemoved, Revived, Allocated, Recovered,
// Converted, WeightsChanged, QuotaChanged, Requested, Waiting, InUse, Borrowed, Returned, BorrowedOffer, OfferSettled or Noticed.
// It's a value, not a pointer, and must not be modified. Ignore types you don't know: later versions may add some.
//
// Updates arrive in order, so an Allocated comes after the AgentAdded and FrameworkAdded it refers to.
// Several changes can be combined into one update, for example if an agent changes twice in a row.
type Update interface{ update() }

// AgentAdded means that an agent has registered. Uses is what is already running there. After a failover of
// the master, it may include frameworks that haven't subscribed yet; what they use counts like any other
// use.
type AgentAdded struct {
	Agent Agent
	Uses  []Use
}

// AgentChanged means that something about the agent has a new value: its resources, attributes,
// maintenance, or whether it's active. Its uses haven't changed.
type AgentChanged struct {
	Agent Agent
	// ClearFilters is set if the agent's attributes changed. Frameworks that declined the agent may want it
	// now.
	ClearFilters bool
}

// AgentRemoved means that the agent is gone, along with its uses and filters. Proposals for it are still
// answered. By then, the agent may be back.
type AgentRemoved struct{ ID string }

// AgentsExpected says how many agents haven't come back yet after a failover of the master. Their resources and
// tasks are unknown, so an allocator may want to wait for them. The count is 0 after Reset, until an update says
// otherwise. It goes down when a missing agent comes back (after its AgentAdded), or when the master stops waiting for
// one.
type AgentsExpected struct{ Count int }

// FrameworkAdded means that a framework has subscribed for the first time, or for the first time to this
// master.
type FrameworkAdded struct{ Framework Framework }

// FrameworkChanged means that something about the framework has a new value. Filters are removed in roles
// that are no longer suppressed, and in roles the framework no longer has.
type FrameworkChanged struct{ Framework Framework }

// FrameworkRemoved means that the framework is gone, along with its filters. Its resources are released by separate
// Recovered updates, which can come before or after this one.
type FrameworkRemoved struct{ ID string }

// Revived means that the framework wants offers in these roles again. They are no longer suppressed, and
// their filters are removed. If Roles is empty, it means all of the framework's roles.
type Revived struct {
	Framework string
	Roles     []string
}

// Allocated means that a framework has resources that the plugin didn't propose, or proposed before the
// last Reset. Examples are tasks that were found again after a failover, operators' requests, and another
// use of a shared volume.
type Allocated struct {
	Framework string
	Agent     string
	Resources resource.Resources // with the role they're allocated to
}

// Recovered means that a framework no longer has these resources: it declined them, didn't use them, or a
// task ended, or the offer was rescinded.
type Recovered struct {
	Framework string
	Agent     string
	Resources resource.Resources // with the role they were allocated to
	// Filter, if it isn't nil, means that the framework has returned these resources unused.
	Filter *Filter
	// Offered is how long the resources were in an offer, if they come back unused, for whatever reason. Otherwise it's 0.
	Offered time.Duration
}

// Filter says how long to wait before offering the refused resources, or part of them, to the framework again. It
// applies to the agent and the role in which they were offered. An offer that has more than the refused
// resources is allowed.
type Filter struct {
	// Refuse is the duration. It's at least one allocation cycle, or 0 if the framework wants the resources
	// again. Others should then be asked first. The host has already applied Mesos's default and maximum.
	Refuse time.Duration
}

// Converted means that an operation such as RESERVE, UNRESERVE, CREATE, DESTROY or GROW_VOLUME has changed
// resources that a framework uses or has been offered. Replace From with To in both the agent's Total and
// the framework's use. If Framework is empty, an operator made the change, and only the Total changes.
type Converted struct {
	Framework string
	Agent     string
	From      resource.Resources
	To        resource.Resources
}

// WeightsChanged has the weights of all roles whose weight isn't 1.
type WeightsChanged struct{ Weights map[string]float64 }

// QuotaChanged has the quotas of all roles that have one.
type QuotaChanged struct{ Quotas map[string]Quota }

// Requested is one entry of a scheduler's REQUEST call. Waiting has the whole call.
type Requested struct {
	Framework string
	Agent     string // empty for any
	Resources resource.Resources
}

func (AgentAdded) update()       {}
func (AgentChanged) update()     {}
func (AgentRemoved) update()     {}
func (AgentsExpected) update()   {}
func (FrameworkAdded) update()   {}
func (FrameworkChanged) update() {}
func (FrameworkRemoved) update() {}
func (Revived) update()          {}
func (Allocated) update()        {}
func (Recovered) update()        {}
func (Converted) update()        {}
func (WeightsChanged) update()   {}
func (QuotaChanged) update()     {}
func (Requested) update()        {}

// Snapshot describes the whole cluster. An Allocator receives it through Reset and Update. The updates are
// in an order in which they can be applied to an empty allocator: weights and quotas, frameworks, then
// agents with their uses. Filters aren't included; they are lost when the allocator restarts.
type Snapshot struct {
	// Sequence is the number of the last update that the snapshot includes.
	Sequence uint64
	Updates  []Update
}
