// Package registry has the state that must survive the loss of a master: the admitted, unreachable and gone agents, the
// owner of each framework ID, and the shared documents. As in Mesos, it doesn't have what agents and frameworks report again when they
// reconnect, such as tasks (https://mesos.apache.org/documentation/latest/replicated-log-internals/).
//
// All masters apply the same operations in the same order. Package registry/raftstore agrees on the operations and
// stores them. This package uses only the standard library and sdk/document, so that the master's state machine and the simulator can
// import it.
package registry

import (
	"fmt"
	"maps"
	"time"
)

// State is the content of the registry. It is not safe for concurrent use.
type State struct {
	// Agents has the admitted agents by ID.
	Agents map[string]Agent `json:"agents"`
	// Unreachable has the time at which each unreachable agent was marked, by agent ID.
	Unreachable map[string]time.Time `json:"unreachable"`
	// Hostnames has the host names of unreachable agents by ID, so that operators can remove a dead machine by its name. Release 0.1.0
	// ignores and forgets them.
	Hostnames map[string]string `json:"hostnames,omitempty"`
	// Gone has the time at which an operator marked an agent as gone for good, by agent ID.
	Gone map[string]time.Time `json:"gone"`
	// Certificates has the common name of the certificate that each agent registered with, by agent ID, for admitted
	// and unreachable agents with a certificate. Nobody else can come back as such an agent.
	Certificates map[string]string `json:"certificates"`
	// Deactivated has the admitted and unreachable agents that aren't offered, by ID.
	Deactivated map[string]Deactivation `json:"deactivated,omitempty"`
	// Machines is the maintenance schedule, by Machine.Key.
	Machines map[string]Machine `json:"machines,omitempty"`
	// Draft is the schedule with the pages of an unfinished ChangeSchedule applied, or nil.
	Draft map[string]Machine `json:"draft,omitzero"`
	// Frameworks has the frameworks that haven't been removed, by ID.
	Frameworks map[string]Framework `json:"frameworks"`
	// Quotas and Weights are what operators have set, by role.
	Quotas  map[string]Quota   `json:"quotas,omitempty"`
	Weights map[string]float64 `json:"weights,omitempty"`
	// Members has the masters by server ID.
	Members map[string]Member `json:"members"`
	// Secret is known only to masters. With it, they recognize the tasks that they have launched.
	Secret []byte `json:"secret,omitempty"`
	// Documents are left out of the state that the master's state machine gets.
	Documents Documents `json:"documents,omitzero"`

	size int // of the encoded entries, in bytes
}

// Member is a master. Other masters redirect clients to its address.
type Member struct {
	// HTTP is the host:port of the master's HTTP API.
	HTTP string `json:"http"`
	// Agents is the address of its listener for agents.
	Agents   string `json:"agents,omitempty"`
	Hostname string `json:"hostname,omitempty"`
	Region   string `json:"region,omitempty"`
	// Version is the release of the master.
	Version string `json:"version"`
}

// Agent is an admitted agent.
type Agent struct {
	// Info is an encoded mesos.v1.AgentInfo.
	Info []byte `json:"info"`
}

// Framework has the owner of a framework ID.
type Framework struct {
	// Principal is the only one who can subscribe with the ID. The empty principal is one like any other.
	Principal string `json:"principal,omitempty"`
	// FailoverTimeout is how long the framework can be disconnected before it is removed.
	FailoverTimeout time.Duration `json:"failover_timeout,omitempty"`
	// Deadline is when the framework will be removed, in Unix milliseconds. It is 0 unless the framework has disconnected.
	Deadline int64 `json:"deadline,omitempty"`
	// Claimed is set if no master issued the ID and no agent has confirmed it: the principal was only the first to
	// subscribe with it.
	Claimed bool `json:"claimed,omitempty"`
}

// NewState returns an empty registry.
func NewState() *State {
	return &State{
		Deactivated: map[string]Deactivation{}, Machines: map[string]Machine{},
		Quotas: map[string]Quota{}, Weights: map[string]float64{}, Hostnames: map[string]string{},
		Agents: map[string]Agent{}, Unreachable: map[string]time.Time{}, Gone: map[string]time.Time{},
		Certificates: map[string]string{}, Frameworks: map[string]Framework{}, Members: map[string]Member{},
	}
}

// Clone returns a copy. It shares the encoded infos, which never change.
func (s *State) Clone() *State {
	return &State{
		Deactivated: maps.Clone(s.Deactivated), Machines: maps.Clone(s.Machines), Draft: maps.Clone(s.Draft),
		Quotas: maps.Clone(s.Quotas), Weights: maps.Clone(s.Weights), Hostnames: maps.Clone(s.Hostnames),
		Agents: maps.Clone(s.Agents), Unreachable: maps.Clone(s.Unreachable), Gone: maps.Clone(s.Gone),
		Certificates: maps.Clone(s.Certificates), Frameworks: maps.Clone(s.Frameworks), Members: maps.Clone(s.Members),
		Secret: s.Secret, Documents: s.Documents.clone(), size: s.size,
	}
}

// TakeDocuments removes the documents from s, and returns them.
func (s *State) TakeDocuments() Documents {
	taken := s.Documents
	s.Documents, s.size = Documents{}, s.size-taken.size
	return taken
}

// Apply applies op to s. If op isn't valid for the state, it returns an error and leaves s unchanged. For example, an
// agent that is gone can't be admitted.
func (s *State) Apply(op Op) error {
	if err := op.apply(s); err != nil {
		return fmt.Errorf("%s: %w", op.name(), err)
	}
	return nil
}

// Size returns how many bytes the entries of the registry take in a snapshot. If there is a Draft, Size counts that and leaves out Machines.
func (s *State) Size() int { return s.size }

// put adds or replaces an entry in one of the state's maps.
func put[T any](s *State, in map[string]T, id string, value T) {
	drop(s, in, id)
	in[id] = value
	s.size += entrySize(id, value)
}

// drop removes an entry from one of the state's maps, if it is there.
func drop[T any](s *State, from map[string]T, id string) {
	if old, found := from[id]; found {
		s.size -= entrySize(id, old)
		delete(from, id)
	}
}

// measure finds out the size of a state that wasn't made with put.
func (s *State) measure() {
	s.size = sizeOf(s.Agents) + sizeOf(s.Unreachable) + sizeOf(s.Gone) + sizeOf(s.Certificates) + sizeOf(s.Frameworks) + sizeOf(s.Members)
	s.size += sizeOf(s.Deactivated) + sizeOf(s.nextSchedule())
	s.size += sizeOf(s.Quotas) + sizeOf(s.Weights) + sizeOf(s.Hostnames)
	s.Documents.size = sizeOf(s.Documents.All)
	s.size += s.Documents.size
	if len(s.Secret) > 0 {
		s.size += entrySize("secret", s.Secret)
	}
}

func sizeOf[T any](entries map[string]T) (size int) {
	for id, value := range entries {
		size += entrySize(id, value)
	}
	return size
}

// entrySize returns the size of `"id":value,`.
func entrySize(id string, value any) int {
	a, _ := marshal(id)
	b, _ := marshal(value) // all types of entries can be encoded
	return len(a) + len(b) + 2
}
