package census

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/google/btree"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// builder turns the master's changes into a series of Censuses.
type builder struct {
	state   *master.State
	now     int64
	tasks   *btree.BTreeG[*Task]
	agents  *btree.BTreeG[*Agent]
	history history
	changes []change

	taskOf  map[*master.Task]*Task
	agentOf map[string]*Agent
	owners  map[string]*master.Framework
	serial  uint64
	// outdated has the frameworks whose tasks may have an old Owner, and resting says until when they have to wait.
	outdated map[string]bool
	resting  map[string]time.Time

	scanned  *master.State
	nextScan time.Time
}

func newBuilder(now time.Time) *builder {
	return &builder{
		tasks: btree.NewG(degree, taskBefore), agents: btree.NewG(degree, func(a, b *Agent) bool { return a.ID < b.ID }),
		taskOf: map[*master.Task]*Task{}, agentOf: map[string]*Agent{}, owners: map[string]*master.Framework{},
		outdated: map[string]bool{}, resting: map[string]time.Time{}, history: newHistory(now.UnixMilli()),
	}
}

// missed returns the changes of frameworks and tasks that lead from the last step to a state.
func (b *builder) missed(s *master.State) (changes []master.Change) {
	gone := maps.Clone(b.owners)
	for f := range concat(s.CompletedFrameworks(), s.Frameworks()) {
		changes = append(changes, master.FrameworkChange{New: f})
		delete(gone, f.ID)
	}
	changes = append(changes, b.missedTasks(concat(s.CompletedTasks(""), s.UnreachableTasks(""), s.Tasks("")))...)
	for _, f := range gone {
		changes = append(changes, master.FrameworkChange{Old: f})
	}
	return changes
}

// missedTasks returns the changes that lead from the last step to the given tasks.
func (b *builder) missedTasks(tasks iter.Seq[*master.Task]) (changes []master.Change) {
	gone := maps.Clone(b.taskOf)
	var added []*master.Task
	for t := range tasks {
		if gone[t] == nil {
			added = append(added, t)
		}
		delete(gone, t)
	}
	type launch struct {
		framework, id string
		at            int64
	}
	earlier := map[launch]*master.Task{}
	for t := range gone {
		key := launch{t.Framework, t.ID, t.Launched}
		if twin := earlier[key]; twin != nil {
			changes = append(changes, master.TaskChange{Old: twin})
		}
		earlier[key] = t
	}
	for _, t := range added {
		key := launch{t.Framework, t.ID, t.Launched}
		changes = append(changes, master.TaskChange{Old: earlier[key], New: t})
		delete(earlier, key)
	}
	for _, t := range earlier {
		changes = append(changes, master.TaskChange{Old: t})
	}
	return changes
}

func concat[T any](lists ...iter.Seq[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, list := range lists {
			for item := range list {
				if !yield(item) {
					return
				}
			}
		}
	}
}

// step returns the next Census and how it differs from the last one, or nil if nothing has changed.
func (b *builder) step(now time.Time, state *master.State, changes []master.Change) (*Census, []change) {
	same := state == b.state
	b.state, b.now, b.changes = state, now.UnixMilli(), nil
	if state != b.scanned && !now.Before(b.nextScan) {
		b.scanAgents()
	}
	for _, c := range merged(changes) {
		switch c := c.(type) {
		case master.TaskChange:
			b.refreshAgent(cmp.Or(c.Old, c.New).Agent)
			b.setTask(b.taskOf[c.Old], c.New)
		case master.AgentChange:
			b.refreshAgent(cmp.Or(c.Old, c.New).ID)
		case master.AgentUpdate:
			b.refreshAgent(c.ID)
		case master.FrameworkChange:
			if c.Old == nil || c.New == nil || !bytes.Equal(c.Old.Encoded, c.New.Encoded) {
				b.setOwner(cmp.Or(c.New, c.Old).ID, c.New)
			}
		}
	}
	b.refreshOwners(now)
	if trimmed := b.history.trim(b.now); same && !trimmed && len(b.changes) == 0 {
		return nil, nil
	}
	return &Census{
		State: state, Since: time.UnixMilli(b.history.since), tasks: b.tasks.Clone(), agents: b.agents.Clone(), past: b.history.spans,
	}, b.changes
}

// merged returns the changes without the versions of tasks that came and went in between. It overwrites its argument.
func merged(changes []master.Change) []master.Change {
	madeBy := map[*master.Task]int{}
	for i, c := range changes {
		c, ok := c.(master.TaskChange)
		if !ok {
			continue
		}
		if earlier, found := madeBy[c.Old]; found {
			delete(madeBy, c.Old)
			c.Old = changes[earlier].(master.TaskChange).Old //nolint:forcetypeassert // madeBy has no others
			if changes[earlier], changes[i] = nil, nil; c.Old != nil || c.New != nil {
				changes[i] = c
			}
		}
		if c.New != nil {
			madeBy[c.New] = i
		}
	}
	return slices.DeleteFunc(changes, func(c master.Change) bool { return c == nil })
}

// setOwner replaces the description of a framework, or removes it if f is nil.
func (b *builder) setOwner(id string, f *master.Framework) {
	if old := b.owners[id]; old != nil {
		b.changes = append(b.changes, change{oldOwner: old})
	}
	if f == nil {
		delete(b.owners, id)
		return
	}
	b.owners[id] = &master.Framework{ID: id, Encoded: f.Encoded, Name: f.Name, User: f.User, Principal: f.Principal, Roles: f.Roles}
	b.outdated[id] = true
}

// refreshOwners takes little time on average, even if a framework with many tasks keeps changing its description.
func (b *builder) refreshOwners(now time.Time) {
	maps.DeleteFunc(b.resting, func(_ string, until time.Time) bool { return now.After(until) })
	for id := range b.outdated {
		if _, rests := b.resting[id]; !rests {
			began := time.Now()
			b.refreshOwner(id)
			b.resting[id] = now.Add(30 * time.Since(began))
			delete(b.outdated, id)
		}
	}
}

// refreshOwner replaces the tasks of a framework that has a new description: it decides who may see them.
func (b *builder) refreshOwner(id string) {
	owner := b.owners[id]
	if owner == nil {
		return
	}
	same := map[*master.Framework]bool{}
	b.tasks.Clone().AscendGreaterOrEqual(&Task{Task: &master.Task{Framework: id}}, func(t *Task) bool {
		if _, compared := same[t.Owner]; !compared {
			same[t.Owner] = bytes.Equal(t.Owner.Encoded, owner.Encoded)
		}
		if t.Framework == id && !same[t.Owner] {
			b.setTask(t, t.Task)
		}
		return t.Framework == id
	})
}

// setTask replaces a task. Either one may be nil.
func (b *builder) setTask(old *Task, from *master.Task) {
	var t *Task
	like := old
	if n := len(b.changes); like == nil && n > 0 { // a task that moves to another list has just been removed
		like = b.changes[n-1].oldTask
	}
	if from != nil {
		t = b.makeTask(from, like)
	}
	if old != nil {
		b.tasks.Delete(old)
		delete(b.taskOf, old.Task)
		if t != nil {
			t.Serial, t.Started = old.Serial, old.Started
		}
		if t != nil && t.Health == old.Health {
			t.since = old.since
		} else if old.Active() {
			b.history.add(span{task: old, since: old.since, until: b.now})
		}
	}
	if t != nil {
		b.tasks.ReplaceOrInsert(t)
		b.taskOf[from] = t
	}
	b.changes = append(b.changes, change{oldTask: old, task: t})
}

func (b *builder) makeTask(from *master.Task, like *Task) *Task {
	owner, host := b.owners[from.Framework], ""
	if owner == nil {
		owner = &master.Framework{ID: from.Framework}
	}
	if a := b.agentOf[from.Agent]; a != nil {
		host = a.Name
	}
	t := newTask(from, owner, host, b.now, like)
	b.serial++
	t.Serial = b.serial
	return t
}

// scanAgents looks at all agents, because offers and agents that aren't registered are not among the master's changes. The
// longer it takes, the less often it happens.
func (b *builder) scanAgents() {
	began, absent, registered := time.Now(), map[string]bool{}, 0
	for a := range b.state.Agents() {
		b.setRegistered(a)
		registered++
	}
	setAbsent := func(id, hostname, status string) {
		if b.state.Agent(id) == nil {
			absent[id] = true
			b.setAgent(id, absentAgent(id, hostname, status, b.agentOf[id]))
		}
	}
	for a := range b.state.RecoveredAgents() {
		setAbsent(a.ID, a.Hostname, "recovering")
	}
	for id, hostname := range b.state.UnreachableAgents() {
		setAbsent(id, hostname, "unreachable")
	}
	if len(b.agentOf) > registered+len(absent) {
		for id := range b.agentOf {
			if !absent[id] && b.state.Agent(id) == nil {
				b.setAgent(id, nil)
			}
		}
	}
	b.scanned, b.nextScan = b.state, began.Add(min(300*time.Since(began), 2*time.Second))
}

func (b *builder) refreshAgent(id string) {
	if a := b.state.Agent(id); a != nil {
		b.setRegistered(a)
	}
}

func (b *builder) setRegistered(a *master.Agent) {
	if old := b.agentOf[a.ID]; old == nil || old.Registered != a {
		b.setAgent(a.ID, newAgent(a, old))
	}
}

// setAgent replaces an agent, or removes it if a is nil.
func (b *builder) setAgent(id string, a *Agent) {
	old := b.agentOf[id]
	if a == old {
		return
	}
	if a == nil {
		b.agents.Delete(old)
		delete(b.agentOf, id)
	} else {
		a.since, b.agentOf[id] = b.now, a
		b.agents.ReplaceOrInsert(a)
	}
	if alike(old, a) {
		a.since = old.since
	} else if old != nil {
		b.history.add(span{agent: old, since: old.since, until: b.now})
	}
	b.changes = append(b.changes, change{oldAgent: old, agent: a})
}
