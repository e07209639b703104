package agent

import (
	"iter"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// State is an immutable snapshot of an Agent. The values that its methods return must not be changed either.
type State struct {
	// AgentID is empty until a master has registered the agent.
	AgentID string
	// Instance is the random id of the work directory.
	Instance string
	// Version is the build's version.
	Version string
	// Address is the host:port of the agent's HTTP endpoint.
	Address string
	// Info describes the agent. It includes the id once there is one.
	Info *mesos.AgentInfo
	// Capabilities are those reported to the master.
	Capabilities []mesos.AgentInfo_Capability_Type
	// TaskUser is the OS user that all tasks run as, whatever user they ask for. It's empty if tasks run as the user
	// they ask for.
	TaskUser string
	// Total is what the agent has now. Used is what its tasks hold, without their roles. It's more than Total if some
	// of the resources have failed.
	Total, Used resource.Resources
	// Reserved are the dynamic reservations and persistent volumes, including those that don't fit into Total.
	Reserved resource.Resources
	// Providers are the subscribed resource providers, by ID. ProviderBacklog is how many of their events wait.
	Providers       map[string]Provider
	ProviderBacklog int
	// Started is when the agent started.
	Started time.Time
	// GCDelay is how long sandboxes are kept after their containers have ended, with the disk as full as it is.
	GCDelay time.Duration

	// Master is the master that the agent is connected to, or nil.
	Master *mesos.MasterInfo
	// Registered reports whether that master has registered the agent.
	Registered bool
	// WithoutMaster is when the agent lost its registration, or started if it never had one. It's zero while the agent
	// is registered.
	WithoutMaster time.Time
	// Epoch is the latest term of leadership that the agent has seen.
	Epoch uint64
	// Lacking says what is missing while the agent refuses all new tasks, such as disk space or a plugin. Otherwise it's empty.
	Lacking      string
	RefusalCause RefusalCause
	// Drain is nil unless the agent is draining or drained.
	Drain *Drain
	// ShuttingDown is true once the agent is shutting down. It accepts no tasks then.
	ShuttingDown bool

	frameworks   *iradix.Tree[*Framework]
	completed    []*Framework
	operations   *iradix.Tree[*record.Operation]
	sandboxes    map[string][]sandbox
	readRecord   func(key string) []byte
	maxSandboxes int
	counts       counts
}

// Frameworks yields the frameworks that have tasks on this agent, sorted by id. A task counts until its last update is
// acknowledged.
func (s *State) Frameworks() iter.Seq[*Framework] { return values(s.frameworks) }

// Framework returns the framework with this id if it has tasks on this agent, or nil.
func (s *State) Framework(id string) *Framework {
	f, _ := s.frameworks.Get([]byte(id))
	return f
}

// CompletedFrameworks returns up to 50 frameworks that no longer have tasks on this agent, oldest first.
func (s *State) CompletedFrameworks() []*Framework { return s.completed }

// Executors yields the executors that aren't completed, sorted by framework id and executor id.
func (s *State) Executors() iter.Seq[*Executor] {
	return func(yield func(*Executor) bool) {
		for f := range s.Frameworks() {
			for e := range f.Executors() {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// Operations yields the offer operations whose end isn't acknowledged.
func (s *State) Operations() iter.Seq[*record.Operation] { return values(s.operations) }

func values[T any](tree *iradix.Tree[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		it := tree.Root().Iterator()
		for _, v, ok := it.Next(); ok; _, v, ok = it.Next() {
			if !yield(v) {
				return
			}
		}
	}
}
