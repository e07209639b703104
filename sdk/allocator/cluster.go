package allocator

import (
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Agent is a machine of the cluster.
type Agent struct {
	ID       string
	Hostname string
	Region   string // of the fault domain; empty if there is none
	Zone     string
	// Remote is set if the agent is in a different region than the masters. Only frameworks with the
	// capability REGION_AWARE can be offered it.
	Remote       bool
	Attributes   []resource.Attribute
	Capabilities AgentCapabilities
	// Total is everything the agent has, including reserved resources and volumes. Its resources have no
	// allocation role. What's free is Total minus what frameworks use.
	Total resource.Resources
	// Converting is reserved disk space that CREATE_DISK and DESTROY_DISK are working on. It isn't part of Total
	// and can't be offered, but it counts toward the quotas of the roles that it's reserved for.
	Converting resource.Resources
	// Active is false if the agent is disconnected, draining or deactivated. It must not be offered then.
	Active bool
	// Unavailability is planned maintenance, or nil. The master asks frameworks to leave.
	Unavailability *Unavailability
}

// AgentCapabilities has the capabilities of AgentInfo that affect offers.
type AgentCapabilities struct {
	MultiRole             bool
	HierarchicalRole      bool
	ReservationRefinement bool
}

// Unavailability is a period in which a machine is unavailable. If Duration is 0, it doesn't end.
type Unavailability struct {
	Start    time.Time
	Duration time.Duration
}

// Use is what one framework occupies on an agent: resources of its tasks and executors, and outstanding
// offers.
type Use struct {
	Framework string
	// Resources have the role they're allocated to.
	Resources resource.Resources
}

// Framework is a scheduler that can be offered resources.
type Framework struct {
	ID   string
	Name string
	// Roles are the roles the framework is subscribed to.
	Roles []string
	// Suppressed are the roles in which the framework currently wants no offers.
	Suppressed   []string
	Capabilities Capabilities
	// MinAllocatable has the minimum for an offer by role. An offer must reach at least one of the sets of
	// quantities. If a role is missing, the allocator's own minimum applies. If it has no sets or an empty
	// one, there is no minimum.
	MinAllocatable map[string][]resource.Quantities
	// Constraints restricts, by role, which agents the framework can be offered. If a role is missing, all
	// agents are allowed.
	Constraints map[string]RoleConstraints
	// Active is false if the framework is disconnected. It must not be offered anything then, but what it
	// uses still counts.
	Active bool
	// Principal is who runs the framework. It's empty without authentication. One principal can have many
	// frameworks.
	Principal string
	// Borrowing is what the framework says about borrowed offers.
	Borrowing Borrowing
}

// Borrowing is what a framework says about borrowed offers, with the label lending.FrameworkLabel.
type Borrowing int

// What frameworks can say about borrowed offers.
const (
	// BorrowingUnaware is a framework without the label. It borrows only in roles that the operator has marked.
	BorrowingUnaware Borrowing = iota
	// BorrowingWanted is a framework with work that may be interrupted.
	BorrowingWanted
	// BorrowingUnwanted is a framework that has no such work at the moment.
	BorrowingUnwanted
)

// Capabilities has the capabilities of FrameworkInfo that affect offers.
type Capabilities struct {
	RevocableResources    bool
	GPUResources          bool
	SharedResources       bool
	RegionAware           bool
	ReservationRefinement bool
	MultiRole             bool
	PartitionAware        bool
}

// Quota holds the guarantees and limits for a role and its descendants, by resource name.
type Quota struct {
	Guarantees resource.Quantities
	Limits     resource.Limits
}
