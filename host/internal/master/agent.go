package master

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Agent is a registered agent. An Agent in a State never changes.
type Agent struct {
	rev uint64

	ID string
	*AgentDescription

	// Connected reports whether the agent has an open connection, whose id is Conn.
	Connected bool
	Conn      ConnID
	// Active reports whether the agent's resources may be offered. It becomes true once the agent is connected
	// and the master has reconciled its tasks, unless it's deactivated or refuses new tasks.
	Active bool
	// Deactivation is nil unless an operator has deactivated or drained the agent.
	Deactivation *Deactivation
	// Maintenance is the agent's entry in the maintenance schedule, or nil.
	Maintenance *registry.Machine

	RegisteredTime time.Time
	// ReregisteredTime is zero if the agent has registered with this master only once.
	ReregisteredTime time.Time

	// Total is everything that the agent offers to frameworks, not allocated to any role.
	Total resource.Resources
	// Free is the part of Total that is neither used nor offered, not allocated to any role.
	Free resource.Resources
	// Providers are the resource providers that have subscribed to the agent.
	Providers []*mesos.ResourceProviderInfo
	// Uses lists what each framework uses and is offered, sorted by framework id.
	Uses []Use

	reported      resource.Resources // what the agent says it has, after all operations: Total plus what orphans use
	converting    resource.Resources // see reservedSource
	excess        map[string]int     // see countReserved; replaced, never changed
	totals        uint64             // the number of that total; see linkv1.ApplyOperation
	refusal       string             // see Refusal
	lastOffer     string             // the ID of its latest offer
	overcommitted bool               // tasks use more than Total
	ready         bool               // it's connected, and its tasks are reconciled
	emptyFor      time.Duration      // how long its drain has waited only for acknowledgements
	joining       bool               // the master is still adding its tasks, and the allocator doesn't know it yet
	leaving       bool               // a pending commit will remove the agent or mark it unreachable
	providersSize int                // the memory that Providers take
	charged       int                // what its account is charged for itself, without tasks
}

// AgentDescription is what an agent says about itself when it registers, except for its resources. It never changes.
type AgentDescription struct {
	// Encoded is the encoded AgentInfo, including its id.
	Encoded  []byte
	Hostname string
	Port     int32
	// HTTPAddress is the host:port of the agent's HTTP endpoint.
	HTTPAddress string
	Version     string
	// Instance is the random id of the agent's work directory, or empty if the agent didn't send one.
	Instance     string
	Principal    string
	Capabilities []mesos.AgentInfo_Capability_Type
	Attributes   []resource.Attribute
	Region, Zone string
	// TaskUser is the OS user that runs all of the agent's tasks, whatever user they name. Empty means that
	// tasks run as the user they name.
	TaskUser string

	peer       string       // the agents with which it shares limits; see linkv1.Peer
	size       int          // its descriptionSize
	offerParts *mesos.Offer // the fields that all of the agent's offers share
	imageUsers bool         // see linkv1.ImageUsers
}

// Use is one framework's share of an agent.
type Use struct {
	Framework string
	// Used is held by tasks, Offered by outstanding offers. Both are allocated to the framework's roles.
	Used    resource.Resources
	Offered resource.Resources
	// Ending is the part of Used that is held by orphans, such as the tasks of a removed framework. The id may be somebody else's by now.
	Ending resource.Resources

	principal string // of the framework
}

func (u *Use) size() int { return u.Used.Size() + u.Offered.Size() }

// usesSize returns the size of all that is used or offered.
func (a *Agent) usesSize() (size int) {
	for i := range a.Uses {
		size += a.Uses[i].size()
	}
	return size
}

// offerWeight returns the size of the resources that are copied when a framework gets an offer or returns one.
func (a *Agent) offerWeight(framework string) int {
	size := a.Free.Size()
	if i, found := slices.BinarySearchFunc(a.Uses, framework, compareUse); found {
		size += a.Uses[i].Offered.Size()
	}
	return size
}

// Info decodes the AgentInfo.
func (a *AgentDescription) Info() *mesos.AgentInfo {
	info := &mesos.AgentInfo{}
	mustDecode(a.Encoded, info)
	return info
}

// PID returns the agent's name in the legacy endpoints: slave(1)@host:port.
func (a *AgentDescription) PID() string { return "slave(1)@" + a.HTTPAddress }

// Used returns what the tasks of all frameworks hold.
func (a *Agent) Used() resource.Resources {
	return resource.Sum(a.Uses, func(u *Use) resource.Resources { return u.Used })
}

// Offered returns what all outstanding offers hold.
func (a *Agent) Offered() resource.Resources {
	return resource.Sum(a.Uses, func(u *Use) resource.Resources { return u.Offered })
}

func compareUse(u Use, framework string) int { return strings.Compare(u.Framework, framework) }

// RecoveredAgent is an agent in the registry that hasn't reregistered with this master yet.
type RecoveredAgent struct {
	ID string
	// Encoded is the encoded AgentInfo.
	Encoded  []byte
	Hostname string
}

// Info decodes the AgentInfo.
func (a *RecoveredAgent) Info() *mesos.AgentInfo {
	info := &mesos.AgentInfo{}
	mustDecode(a.Encoded, info)
	return info
}
