package master

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An orphan is a task on an agent that belongs to none of the master's frameworks: its framework was removed, perhaps only
// a moment ago, or the framework's id belongs to another principal. So is a task that another agent has already reported as its own, since
// the master can't know who is right, and a task that is being killed because it has already ended for its framework. Until orphans end,
// the master doesn't offer their resources, and acknowledges their updates itself. It keeps no more of them than the agent reports.
//
// What orphans use still counts for their roles. Otherwise a tenant could exceed its quota by removing one framework after another, or by
// giving up a framework's id while an agent is away. But if an agent doesn't describe an orphan's framework, the orphan's resources are
// subtracted from the agent's total instead.

// Orphan is what the master knows about a task that belongs to no framework.
type Orphan struct {
	Agent, Framework, ID string
	// Resources are empty once the task has ended.
	Resources resource.Resources
}

// Orphans returns the tasks that belong to no framework, sorted by agent, framework and id.
func (s *State) Orphans() iter.Seq[*Orphan] {
	return func(yield func(*Orphan) bool) {
		for list := range s.orphans.below("") {
			for o := range list.below("") {
				if !yield(o) {
					return
				}
			}
		}
	}
}

// orphans are the orphans of one agent.
type orphans struct {
	m     *Master
	agent string

	tasks  map[taskRef]orphan
	of     map[string]int     // number of foreign orphans by framework
	held   resource.Resources // what they use together
	listed tree[*Orphan]      // for readers; without executors
	size   int                // estimates their memory
	peak   int                // the most entries that tasks has had since it was made
}

type orphan struct {
	holds resource.Resources // what the task uses; nothing once it has ended
	// ending is set instead of holds if the resources are part of the agent's Use.Ending.
	ending resource.Resources
	// foreign is set if the task belongs to another principal than the framework with that id.
	foreign bool
	// task or executor is what the orphan was in a framework that has been removed. Its principal pays for it until it ends.
	// Otherwise, a tenant could pile up any number of launches on an agent by removing one framework after another.
	task     *Task
	executor *Executor
}

// countPaid charges an orphan's principal for it, or removes the charge if n is -1.
func (m *Master) countPaid(t orphan, n int) {
	switch task, e := t.task, t.executor; {
	case task != nil && task.account.kind == aPrincipal:
		m.tasks.count(task, n)
	case task != nil:
		m.countInherited(task.inheritedBy, task.proven, task.launchedSize(), task.Resources, n)
	case e != nil && e.account.kind == aPrincipal:
		m.executors.count(e, n)
	case e != nil:
		m.countInherited(e.inheritedBy, e.proven, e.launchedSize(), e.Resources, n)
	}
}

// size estimates the memory that an orphan takes. Its ids are also in a key, and its resources in a sum.
func (t orphan) size(ref taskRef) int {
	return orphanOverhead + 2*(len(ref.framework)+len(ref.task)+decodedSize(t.holds)+decodedSize(t.ending))
}

// put adds an orphan, or replaces it.
func (o *orphans) put(ref taskRef, t orphan) {
	o.drop(ref)
	o.held, t.holds = addApart(o.held, t.holds.Unallocate())
	o.tasks[ref] = t
	o.peak = max(o.peak, len(o.tasks))
	o.size += t.size(ref)
	o.m.countPaid(t, 1)
	if t.foreign {
		o.of[ref.framework]++
	}
	if !strings.HasPrefix(ref.task, executorPrefix) {
		o.listed.set(taskKey(ref.framework, ref.task), &Orphan{o.agent, ref.framework, ref.task, sumOf(t.holds, t.ending.Unallocate())})
		o.publish()
	}
}

func (o *orphans) publish() {
	o.m.changed()
	o.m.listedOrphans.set(o.agent, o.listed.view())
}

func (o *orphans) drop(ref taskRef) {
	t, found := o.tasks[ref]
	if !found {
		return
	}
	o.size -= t.size(ref)
	o.held = subtract(o.held, t.holds)
	delete(o.tasks, ref)
	o.shrink()
	o.m.countPaid(t, -1)
	o.m.freeEnding(ref.framework, o.agent, t.ending)
	if _, found := o.listed.delete(taskKey(ref.framework, ref.task)); found {
		o.publish()
	}
	if !t.foreign {
		return
	}
	if o.of[ref.framework]--; o.of[ref.framework] == 0 {
		delete(o.of, ref.framework)
	}
}

// shrink replaces the maps once most of their entries are gone. Maps never shrink, and no limit counts their unused space. So a
// tenant could otherwise leave megabytes behind on one agent after another.
func (o *orphans) shrink() {
	if len(o.tasks) < o.peak/4 {
		o.tasks, o.of, o.peak = maps.Collect(maps.All(o.tasks)), maps.Collect(maps.All(o.of)), len(o.tasks) // maps.Clone would keep the room
	}
}

// orphansOn returns an agent's orphans, which the caller may modify.
func (m *Master) orphansOn(agent string) *orphans {
	if m.orphans[agent] == nil {
		m.orphans[agent] = &orphans{m: m, agent: agent, tasks: map[taskRef]orphan{}, of: map[string]int{}, listed: newTree[*Orphan]()}
	}
	return m.orphans[agent]
}

// freeEnding releases resources that a removed framework has used.
func (m *Master) freeEnding(framework, agent string, r resource.Resources) {
	if r.IsEmpty() {
		return
	}
	if a := m.editAgent(agent); a != nil {
		u := a.editUse(framework)
		u.Ending = subtract(u.Ending, r)
		m.freeUsed(framework, agent, r)
	}
}

// forgetOrphans forgets all orphans of an agent. Releasing their resources may take several steps.
func (m *Master) forgetOrphans(agent string) {
	if m.orphans[agent] != nil {
		m.changed()
		for _, t := range m.orphans[agent].tasks {
			m.countPaid(t, -1)
		}
		m.listedOrphans.delete(agent)
		delete(m.orphans, agent)
	}
	if a := m.agents.get(agent); a != nil {
		ending := slices.DeleteFunc(slices.Clone(a.Uses), func(u Use) bool { return u.Ending.IsEmpty() })
		loop.Each(m.budget, ending, func(u Use) { m.freeEnding(u.Framework, agent, u.Ending) })
	}
}

// hasOrphans reports whether an agent runs tasks with a framework's id that don't belong to the framework.
func (m *Master) hasOrphans(agent, framework string) bool {
	o := m.orphans[agent]
	return o != nil && o.of[framework] > 0
}

// isOwners reports whether a returning agent's tasks with a framework's id belong to the framework. It returns
// false while the framework is being evicted.
func (m *Master) isOwners(r *registration, f *Framework) bool {
	o := m.owners.get(f.ID)
	principal, told := r.principals[f.ID]
	return o != nil && o.Principal == f.Principal && (!told || principal == f.Principal)
}

// adoptOrphan adds a task or an executor of a returning agent as an orphan.
func (m *Master) adoptOrphan(agent string, r *registration, ref taskRef, uses resource.Resources, foreign bool) {
	o, t := m.orphansOn(agent), orphan{holds: uses, foreign: foreign}
	o.drop(ref) // its framework may have been removed just now, and its ports can't be counted twice
	if _, described := r.principals[ref.framework]; described && !uses.IsEmpty() {
		a := m.editAgent(agent)
		t.holds, t.ending = resource.Resources{}, m.adoptUsed(a, ref.framework, uses)
		u := a.editUse(ref.framework)
		u.Ending, u.principal = sumOf(u.Ending, t.ending), r.principals[ref.framework]
		a.tidy(ref.framework)
	}
	o.put(ref, t)
}

// disputed reports whether the master knows a task only because another agent has reported it. An agent that was taken
// over could report any task after a master has failed. That must not end the real one.
func (m *Master) disputed(ref taskRef, agent string) bool {
	key := taskKey(ref.framework, ref.task)
	t := cmp.Or(m.tasks.get(key), m.unreachableTasks.get(key), m.completed(ref))
	return t != nil && t.reported && t.Agent != agent
}

// orphanTasks turns a framework's tasks into orphans. It may take several steps, but each task always is one or the
// other.
func (m *Master) orphanTasks(framework string) {
	m.budget.Do(func() bool {
		t := m.tasks.first(taskPrefix(framework))
		if t != nil {
			m.orphanTask(m.editTask(t.ref()), true)
		}
		return t == nil
	})
}

// orphanTask turns a task into an orphan. foreign is set if the task belongs to another principal than the framework with
// its id.
func (m *Master) orphanTask(t *Task, foreign bool) {
	m.editFramework(t.Framework).TasksByState[t.State]--
	o := orphan{foreign: foreign}
	if !t.freed {
		o.ending = t.Resources
	}
	m.dropTask(t)
	m.leaveOrphan(t.ref(), t.Agent, o)
}

// leaveOrphan adds an orphan for a task or an executor that the master has removed from its framework without freeing t.ending.
func (m *Master) leaveOrphan(ref taskRef, agent string, t orphan) {
	a := m.editAgent(agent)
	if a == nil { // the agent is being removed, and its orphans are already forgotten
		return
	}
	m.orphansOn(agent).put(ref, t)
	if !t.ending.IsEmpty() {
		m.weighUse(a, ref.framework)
		u := a.editUse(ref.framework)
		u.Ending = sumOf(u.Ending, t.ending)
	}
	m.orphanChanged(a, t)
}

// orphanChanged updates an agent, which the caller may modify, after an orphan has come or ended.
func (m *Master) orphanChanged(a *Agent, t orphan) {
	if t.holds.IsEmpty() {
		m.chargeAgent(a)
		return
	}
	m.excludeOrphans(a)
	if !a.joining {
		m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	}
}

// excludeOrphans subtracts what orphans use from the agent's total. The agent pays for their memory.
func (m *Master) excludeOrphans(a *Agent) {
	a.Total = a.reported
	if o := m.orphans[a.ID]; o != nil {
		a.Total = a.reported.Minus(o.held)
	}
	a.updateFree()
	m.countReserved(a, a.reported)
	m.chargeAgent(a)
}

// orphanStatus handles a status update if it is about an orphan, and reports whether it is.
func (m *Master) orphanStatus(a *Agent, u *linkv1.StatusUpdate, status *mesos.TaskStatus) bool {
	ref := taskRef{u.GetFrameworkId(), status.GetTaskId().GetValue()}
	o := m.orphans[a.ID]
	if o == nil {
		return false
	}
	t, found := o.tasks[ref]
	if !found {
		return false
	}
	m.count(countInvalidUpdates)
	if t.task != nil && t.task.launchedAfter(u) {
		return true
	}
	m.tell(a, acknowledgement(ref.framework, ref.task, u.GetUuid()))
	switch {
	case Terminal(status.GetState()):
		o.drop(ref)
	case Terminal(stateOf(u.GetLatestState())):
		o.put(ref, orphan{foreign: t.foreign})
	default:
		return true
	}
	m.orphanChanged(m.editAgent(a.ID), t)
	return true
}

// frameworkOn returns the framework to which an agent's tasks with that framework id belong, or nil.
func (m *Master) frameworkOn(a *Agent, id string) *Framework {
	if m.hasOrphans(a.ID, id) {
		return nil
	}
	f := m.frameworks.get(id)
	return f
}
