package master

import (
	"bytes"
	"cmp"
	"slices"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Change is a TaskChange, a FrameworkChange, an AgentChange or an AgentUpdate. Readers must ignore other types.
//
// Old is nil if an object was added to a list, and New is nil if it was removed. An object that moves to another list is first removed,
// and then added.
type Change interface {
	// Size returns roughly how many bytes stay in memory because of the change.
	Size() int
	// Owner returns the principal who pays for the object, or "".
	Owner() string
	// matters is false if only sums have changed, which happens with every offer and every status update.
	matters() bool
}

// List is one of the lists in a State that an object can be in.
type List uint8

// The lists.
const (
	Current List = iota
	Completed
	Unreachable
)

// changeOverhead is roughly the size of a change and of the struct that it keeps in memory.
const changeOverhead = 300

// TaskChange is a change of a task.
type TaskChange struct {
	List     List
	Old, New *Task
	// Framework is the task's framework at that time. It is nil if the framework had completed.
	Framework *Framework
}

// Size implements Change.
func (c TaskChange) Size() int {
	switch {
	case c.Old == nil:
		return changeOverhead
	case c.New == nil:
		return changeOverhead + len(c.Old.statuses) + len(c.Old.Encoded) + max(0, decodedSize(c.Old.Resources)-usualResources)
	}
	return changeOverhead + len(c.Old.statuses)
}

// Owner implements Change.
func (c TaskChange) Owner() string {
	if c.Old != nil && c.Old.account != nil && c.Old.account.kind == aPrincipal {
		return c.Old.account.name
	}
	if c.Framework != nil {
		return c.Framework.Principal
	}
	return ""
}

func (TaskChange) matters() bool { return true }

// Added reports whether the task is new, or back from being unreachable.
func (c TaskChange) Added() bool { return c.List == Current && c.Old == nil }

// Updated reports whether a known task has a new state or status.
func (c TaskChange) Updated() bool {
	switch {
	case c.New == nil:
		return false
	case c.Old == nil: // an unreachable task ends on its way to the completed ones, unless it was reported as lost
		return c.List == Completed && !c.New.UnreachableSince.IsZero() && c.New.State != mesos.TaskState_TASK_LOST
	}
	return c.Old.State != c.New.State || !bytes.Equal(c.Old.statuses, c.New.statuses)
}

// NewStatuses returns how many of an updated task's last statuses to report. It's at least 1.
func (c TaskChange) NewStatuses() int {
	n := 0
	for rest := c.New.statuses; len(rest) > 0 && c.Old != nil; {
		var one []byte
		if one, rest = nextStatus(rest); n > 0 || !bytes.Contains(c.Old.statuses, one) {
			n++
		}
	}
	return max(n, 1)
}

// FrameworkChange is a change of a framework, other than of TasksByState.
type FrameworkChange struct {
	List     List
	Old, New *Framework
}

// Size implements Change.
func (c FrameworkChange) Size() int {
	if c.Old == nil {
		return changeOverhead
	}
	const stringHeader = 16
	size := changeOverhead
	for _, role := range c.Old.Suppressed {
		size += stringHeader + len(role)
	}
	if c.New == nil || !sameMemory(c.Old.Encoded, c.New.Encoded) {
		size += 2*len(c.Old.Encoded) + stringHeader*len(c.Old.Roles) // parts of the description are also kept decoded
		size += c.Old.constraints.leastSize
	}
	if c.New == nil || c.Old.Constraints != c.New.Constraints {
		size += sizeOf(nil, c.Old.Constraints)
	}
	return size
}

// Owner implements Change.
func (c FrameworkChange) Owner() string { return cmp.Or(c.Old, c.New).Principal }

func sameMemory[T any](a, b []T) bool { return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0]) }

// Even an equal copy of a description matters: a TaskChange can keep the old one in memory, and only this change counts that.
func (c FrameworkChange) matters() bool {
	return c.Old == nil || c.New == nil || c.Updated() || c.Old.Constraints != c.New.Constraints ||
		!sameMemory(c.Old.Encoded, c.New.Encoded) || !sameMemory(c.Old.Suppressed, c.New.Suppressed)
}

// Updated reports whether a framework that stays in its list has another description or connection.
func (c FrameworkChange) Updated() bool {
	a, b := c.Old, c.New
	return a != nil && b != nil &&
		(a.Stream != b.Stream || a.Active != b.Active || a.Recovered != b.Recovered || !bytes.Equal(a.Encoded, b.Encoded))
}

// AgentChange adds or removes a registered agent, or says that it has reregistered with another AgentInfo, such as with other
// attributes. Readers get other changes as an AgentUpdate.
type AgentChange struct{ Old, New *Agent }

// Size implements Change.
func (c AgentChange) Size() int {
	a := cmp.Or(c.Old, c.New)
	return changeOverhead*(1+len(a.Uses)+a.Total.Len()) + 2*len(a.Encoded) // the description is also kept decoded
}

// Owner implements Change.
func (AgentChange) Owner() string { return "" }

func (c AgentChange) matters() bool {
	a, b := c.Old, c.New
	return a == nil || b == nil || a.AgentDescription != b.AgentDescription ||
		a.Connected != b.Connected || a.Active != b.Active || !a.Total.Equal(b.Total) || a.Deactivation != b.Deactivation || a.Maintenance != b.Maintenance ||
		a.refusal != b.refusal
}

// AgentUpdate says that a registered agent has changed in more than Free and Uses. It has only the agent's ID, because a tenant can cause
// thousands of updates, and each would keep a copy of the agent in memory.
type AgentUpdate struct {
	ID   string
	size int
}

// Size implements Change. Readers of old states still keep the old agent in memory.
func (c AgentUpdate) Size() int { return c.size }

// Owner implements Change.
func (AgentUpdate) Owner() string { return "" }

func (AgentUpdate) matters() bool { return true }

// removal counts the memory of an executor or an operation that the master no longer has. Removals cause no events, but readers of old states
// still keep the removed objects in memory.
type removal struct {
	principal string
	size      int
}

// Size implements Change.
func (c removal) Size() int { return changeOverhead + c.size }

// Owner implements Change.
func (c removal) Owner() string { return c.principal }

func (removal) matters() bool { return true }

// Changes returns the current state, and what has changed since the last call, in order. The master only records changes
// after the first call.
func (m *Master) Changes() (*State, []Change) {
	if m.tasks.record == nil {
		m.recordChanges()
	}
	changes := slices.DeleteFunc(m.changes, func(c Change) bool { return !c.matters() })
	for i, c := range changes {
		if c, ok := c.(AgentChange); ok && c.Old != nil && c.New != nil && bytes.Equal(c.Old.Encoded, c.New.Encoded) {
			changes[i] = AgentUpdate{c.New.ID, c.Size()}
		}
	}
	m.changes = changes[:0]
	defer clear(changes)
	return m.State(), slices.Clone(changes)
}

func (m *Master) recordChanges() {
	add := func(c Change) { m.changes = append(m.changes, c) }
	tasks := func(l List) func(old, now *Task) {
		return func(old, now *Task) { add(TaskChange{l, old, now, m.frameworks.tree.get(cmp.Or(old, now).Framework)}) }
	}
	m.tasks.record, m.completedTasks.record, m.unreachableTasks.record = tasks(Current), tasks(Completed), tasks(Unreachable)
	m.frameworks.record = func(old, now *Framework) { add(FrameworkChange{Current, old, now}) }
	m.completedFrameworks.record = func(old, now *Framework) { add(FrameworkChange{Completed, old, now}) }
	m.agents.record = func(old, now *Agent) { add(AgentChange{old, now}) }
	m.executors.record = func(old, now *Executor) {
		if now == nil {
			add(removal{cmp.Or(m.frameworks.tree.get(old.Framework), &Framework{}).Principal, len(old.Encoded)})
		}
	}
	m.operations.record = func(old, now *Operation) {
		if now == nil {
			add(removal{old.principal, len(old.Encoded) + len(old.ID)})
		}
	}
}
