package master

import (
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// tables has everything that the master knows about the cluster. To find objects by something else than their key, add
// an index.
type tables struct {
	frameworks table[Framework]
	// completedFrameworks are sorted by when they completed.
	completedFrameworks     table[Framework]
	completedFrameworksByID *index[Framework]
	completedFrameworksOf   *index[Framework] // by principal
	// owners has the owner of each framework id, including those that are still being committed.
	owners            table[owner]
	ownersByPrincipal *index[owner]

	agents   table[Agent]
	agentsAt *index[Agent] // by HTTP address
	// recoveredAgents are in the registry, but haven't reregistered with this master yet.
	recoveredAgents                         table[RecoveredAgent]
	unreachableAgents, goneAgents           table[lostAgent]
	unreachableAgentsByAge, goneAgentsByAge *index[lostAgent]
	identities                              table[identity]
	identitiesByInstance                    *index[identity]

	deactivations   table[Deactivation]
	machines        table[registry.Machine] // the maintenance schedule
	scheduledAgents table[string]           // the ids of the agents that may have or need inverse offers
	notices         table[notice]           // by agent, cause and framework
	inverseOffers   table[InverseOffer]
	inverseOffersOn *index[InverseOffer] // by agent
	inverseOffersOf *index[InverseOffer] // by framework and id

	tasks   table[Task]
	tasksOn *index[Task] // by agent
	tasksOf *index[Task] // by framework and agent
	// completedTasks are sorted by framework and by when they completed.
	completedTasks       table[Task]
	completedTasksByID   *index[Task] // by framework and task id
	completedTasksPaidBy *index[Task] // by account and age
	unreachableTasks     table[Task]
	unreachableTasksOn   *index[Task] // by agent
	unreachableTasksOf   *index[Task] // by framework and age

	loans table[loan] // by agent, framework and name

	executors   table[Executor]
	executorsOn *index[Executor] // by agent
	executorsOf *index[Executor] // by framework, sorted by agent
	executorsAt *index[Executor] // by framework and agent together

	operations        table[Operation]
	operationsPending *index[Operation] // by agent and principal
	operationsOn      *index[Operation] // by agent
	operationsOf      *index[Operation] // by framework and the id that it has given them; not those without one
	makingDisks       map[string]int    // the room for the results of CREATE_DISK, by agent, and by Operation.queue
	pendingBytes      map[string]int    // the size of each group in operationsPending
	keptBytes         map[string]int    // the size of all operations, by Operation.queue

	converting map[string]resource.Resources // the sources of the operations that wait, by agent

	offers   table[Offer]
	offersOn *index[Offer] // by agent
	offersOf *index[Offer] // by framework, then by kind

	offersHeld        map[occupant]int // the number of offers, by Offer.holder
	extraOfferBytes   map[string]int   // the sum of Offer.extra, by principal
	extraOfferBytesOn map[occupant]int // the same, by Offer.holder
	fragments         map[string]int   // the sum of Offer.fragments, by principal
	keptRanges        map[string]int   // the ranges of offers whose fragments are within the limit, by agent
	rangesOverLimit   map[occupant]int // the ranges of fragmented offers, by Offer.holder
}

func (t *tables) init(m *Master) {
	t.initFrameworks(m)
	t.initAgents(m)
	t.initMaintenance(m)
	t.initTasks(m)
	t.initExecutors(m)
	t.initOperations(m)
	t.initOffers(m)
	t.loans = newTable(m, (*loan).key)
}

func (t *tables) initFrameworks(m *Master) {
	rev := func(f *Framework) *uint64 { return &f.rev }
	t.frameworks = newTable(m, func(f *Framework) string { return f.ID })
	t.frameworks.rev = rev
	t.completedFrameworks = newTable(m, func(f *Framework) string { return f.past })
	t.completedFrameworks.rev = rev
	t.completedFrameworksByID = newIndex(&t.completedFrameworks, func(f *Framework) place { return place{group: f.ID} })
	t.completedFrameworksOf = newIndex(&t.completedFrameworks, func(f *Framework) place { return place{group: "/" + f.Principal} })
	t.owners = newTable(m, func(o *owner) string { return o.id })
	t.owners.count = func(o *owner, n int) { m.chargePeer(o.peer, n*ownerSize(o.Principal)) }
	t.ownersByPrincipal = newIndex(&t.owners, func(o *owner) place { return place{group: "/" + o.Principal} })
}

func (t *tables) initAgents(m *Master) {
	t.agents = newTable(m, func(a *Agent) string { return a.ID })
	t.agents.rev, t.agents.onCopy = func(a *Agent) *uint64 { return &a.rev }, (*Agent).copyUses
	t.agentsAt = newIndex(&t.agents, func(a *Agent) place { return place{group: a.HTTPAddress} })
	t.recoveredAgents = newTable(m, func(a *RecoveredAgent) string { return a.ID })
	byID := func(a *lostAgent) string { return a.id }
	byAge := func(a *lostAgent) place { return place{order: a.since.UTC().Format(sortableTime)} }
	t.unreachableAgents, t.goneAgents = newTable(m, byID), newTable(m, byID)
	t.unreachableAgentsByAge, t.goneAgentsByAge = newIndex(&t.unreachableAgents, byAge), newIndex(&t.goneAgents, byAge)
	t.identities = newTable(m, func(i *identity) string { return i.agent })
	t.identities.count = func(i *identity, n int) { m.chargePeer(i.certificate, n*i.size()) }
	t.identitiesByInstance = newIndex(&t.identities, func(i *identity) place { return place{group: i.instance} })
}

// sortableTime is a time format whose values sort by time.
const sortableTime = "2006-01-02T15:04:05.000000000"

func (t *tables) initTasks(m *Master) {
	rev := func(t *Task) *uint64 { return &t.rev }
	key := func(t *Task) string { return taskKey(t.Framework, t.ID) }
	byAgent := func(t *Task) place { return place{group: t.Agent} }
	charge := func(t *Task, n int) {
		m.chargeReported(t.account, t.size(), n)
		m.countSent(t, n)
		m.countInherited(t.inheritedBy, t.proven, t.launchedSize(), t.Resources, n)
		m.launched.count(t.tenancy, t.Encoded, t.Resources, n)
		m.countFramework(presence{t.Framework, t.Agent}, t.tenancy, t.account, n)
	}

	t.tasks = newTable(m, key)
	t.tasks.rev, t.tasks.count = rev, charge
	t.tasksOn = newIndex(&t.tasks, byAgent)
	t.tasksOf = newIndex(&t.tasks, func(t *Task) place { return place{t.Framework, t.Agent} })

	t.completedTasks = newTable(m, func(t *Task) string { return taskPrefix(t.Framework) + t.past })
	t.completedTasks.rev, t.completedTasks.count = rev, func(t *Task, n int) { m.charge(t.account, 0, n*t.size()) }
	t.completedTasksByID = newIndex(&t.completedTasks, func(t *Task) place { return place{t.Framework, t.ID} })
	t.completedTasksPaidBy = newIndex(&t.completedTasks, func(t *Task) place { return place{t.account.group(), t.past} })

	t.unreachableTasks = newTable(m, key)
	t.unreachableTasks.rev, t.unreachableTasks.count = rev, charge
	t.unreachableTasksOn = newIndex(&t.unreachableTasks, byAgent)
	t.unreachableTasksOf = newIndex(&t.unreachableTasks, func(t *Task) place { return place{t.Framework, t.past} })
}

// lostAgent is an agent that is unreachable, or gone for good.
type lostAgent struct {
	id    string
	since time.Time
	// hostname is empty if the agent is gone, or if the registry doesn't have it.
	hostname string
}

// identity says who an agent is. The master keeps it for as long as the registry has an entry for the agent.
type identity struct {
	agent string
	// certificate is the name in the agent's certificate, or empty. Nobody else may come back as this agent.
	certificate string
	// instance is the random id of the agent's work directory, or empty if it isn't known.
	instance string
	// hostname is empty if it isn't known, as for an agent that was unreachable before this master became the leader.
	hostname string
}

func (i *identity) size() int {
	return entryOverhead + len(i.agent) + len(i.instance) + len(i.hostname)
}
