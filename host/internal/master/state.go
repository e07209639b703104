package master

import (
	"iter"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// State is a snapshot of what the master knows. It never changes, so it is safe for concurrent use. Snapshots
// share the parts that are the same, so keeping one costs little memory.
type State struct {
	leader Leader

	frameworks          *rows[Framework]
	completedFrameworks *rows[Framework]
	agents              *rows[Agent]
	recoveredAgents     *rows[RecoveredAgent]
	unreachableAgents   *rows[lostAgent]
	deactivations       *rows[Deactivation]
	machines            *rows[registry.Machine]
	inverseOffers       *rows[InverseOffer]
	notices             *rows[notice]
	loans               *rows[loan]
	goneAgents          *rows[lostAgent]
	tasks               *rows[Task]
	completedTasks      *rows[Task]
	unreachableTasks    *rows[Task]
	executors           *rows[Executor]
	operations          *rows[Operation]
	offers              *rows[Offer]
	orphans             tree[tree[*Orphan]] // by agent

	roles          *Roles
	counters       *Counters
	allocator      AllocatorStatus
	sequence       uint64 // of the latest AllocatorUpdate
	expectedAgents int
	region         string
}

// Leader describes the master.
type Leader struct {
	// ID is the master's UUID. All ids that it creates begin with it.
	ID    string
	Epoch uint64
	// Info is what schedulers and agents are told. It must not be modified.
	Info *mesos.MasterInfo
	// Started is when the process started, and Elected is when it became the leader.
	Started, Elected time.Time
}

// AllocatorStatus reports whether the allocator is running, and its latest generation.
type AllocatorStatus struct {
	Ready      bool
	Generation uint64
}

// Leader describes the master.
func (s *State) Leader() Leader { return s.leader }

// Allocator reports whether the allocator is running.
func (s *State) Allocator() AllocatorStatus { return s.allocator }

// Sequence returns the number of the latest AllocatorUpdate.
func (s *State) Sequence() uint64 { return s.sequence }

// Framework returns the framework with that id, or nil if there is none or it has completed.
func (s *State) Framework(id string) *Framework { return s.frameworks.get(id) }

// Frameworks returns all frameworks that haven't completed, sorted by id.
func (s *State) Frameworks() iter.Seq[*Framework] { return s.frameworks.below("") }

// CompletedFrameworks returns the completed frameworks that are still kept, oldest first.
func (s *State) CompletedFrameworks() iter.Seq[*Framework] { return s.completedFrameworks.below("") }

// Agent returns the registered agent with that id, or nil.
func (s *State) Agent(id string) *Agent { return s.agents.get(id) }

// Agents returns all registered agents, connected or not, sorted by id.
func (s *State) Agents() iter.Seq[*Agent] { return s.agents.below("") }

// AgentCounts returns the numbers of Agents and of RecoveredAgents.
func (s *State) AgentCounts() (registered, expected int) {
	return s.agents.len(), s.recoveredAgents.len()
}

// RecoveredAgents returns the agents in the registry that haven't reregistered yet, sorted by id.
func (s *State) RecoveredAgents() iter.Seq[*RecoveredAgent] { return s.recoveredAgents.below("") }

// Unreachable reports whether an agent is unreachable, and since when.
func (s *State) Unreachable(agent string) (since time.Time, ok bool) {
	return lostSince(s.unreachableAgents, agent)
}

// UnreachableAgents returns the ids of all unreachable agents, sorted, and their host names.
func (s *State) UnreachableAgents() iter.Seq2[string, string] {
	return func(yield func(id, hostname string) bool) {
		for a := range s.unreachableAgents.below("") {
			if !yield(a.id, a.hostname) {
				return
			}
		}
	}
}

// Gone reports whether an agent was marked as gone for good, and when.
func (s *State) Gone(agent string) (at time.Time, ok bool) { return lostSince(s.goneAgents, agent) }

func lostSince(in *rows[lostAgent], agent string) (since time.Time, ok bool) {
	if a := in.get(agent); a != nil {
		return a.since, true
	}
	return time.Time{}, false
}

// Task returns a task, or nil if it doesn't exist, has completed or is unreachable.
func (s *State) Task(framework, id string) *Task { return s.tasks.get(taskKey(framework, id)) }

// UnreachableTask returns a task that was on an agent when the agent became unreachable, or nil.
func (s *State) UnreachableTask(framework, id string) *Task {
	return s.unreachableTasks.get(taskKey(framework, id))
}

// Tasks returns a framework's tasks that are neither completed nor unreachable, sorted by id. An empty id means
// the tasks of all frameworks, sorted by framework first. A task that has ended is included until the framework
// acknowledges its final status.
func (s *State) Tasks(framework string) iter.Seq[*Task] { return s.tasks.below(taskPrefix(framework)) }

// CompletedTasks returns the completed tasks that are still kept for a framework, oldest first. An empty id
// means all frameworks. The framework itself may have completed.
func (s *State) CompletedTasks(framework string) iter.Seq[*Task] {
	return s.completedTasks.below(taskPrefix(framework))
}

// UnreachableTasks returns a framework's tasks on unreachable agents, sorted by id. An empty id means all frameworks.
func (s *State) UnreachableTasks(framework string) iter.Seq[*Task] {
	return s.unreachableTasks.below(taskPrefix(framework))
}

// Operations returns all offer operations that haven't ended, and those whose end their framework hasn't acknowledged.
func (s *State) Operations() iter.Seq[*Operation] { return s.operations.below("") }

// Offer returns the outstanding offer with that id, or nil.
func (s *State) Offer(id string) *Offer { return s.offers.get(id) }

// Offers returns all outstanding offers, sorted by id.
func (s *State) Offers() iter.Seq[*Offer] { return s.offers.below("") }

// addOrKeep adds resources for display. If the sum doesn't fit, it returns a.
func addOrKeep(a, b resource.Resources) resource.Resources {
	if sum, err := a.Add(b); err == nil {
		return sum
	}
	return a
}

// taskKey returns a task's key in the trees. It sorts tasks by framework; ids never contain a zero byte.
func taskKey(framework, id string) string { return framework + "\x00" + id }

func taskPrefix(framework string) string {
	if framework == "" {
		return ""
	}
	return framework + "\x00"
}
