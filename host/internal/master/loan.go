package master

import (
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// loan is a unit of borrowed resources that the master can take back. It covers either a borrowing command task, or a
// borrowing executor with all its tasks. It's immutable.
type loan struct {
	agent, framework string
	// name is the task's ID, or executorPrefix followed by the executor's ID.
	name string
	// number distinguishes the loan from earlier loans with the same name. It's never 0.
	number uint64
	since  time.Time
	// told is set once the allocator knows of the loan.
	told bool
	loanShare
}

// loanShare counts some or all of a loan's tasks and executors, and their resources. Tasks that have ended don't count.
type loanShare struct {
	tasks, executors int
	resources        resource.Resources
}

type borrowingState uint8

const (
	notBorrowing borrowingState = iota
	borrowing
	takenBack // this master has killed the task
)

func loanKey(agent, framework, name string) string {
	return taskPrefix(agent) + taskKey(framework, name)
}

func (l *loan) key() string { return loanKey(l.agent, l.framework, l.name) }

func (l *loan) forAllocator() allocator.Borrowed {
	return allocator.Borrowed{Framework: l.framework, Agent: l.agent, Task: l.name, Resources: l.resources, Since: l.since}
}

func (t *Task) loanName() string {
	const executorField, idField, valueField = 5, 1, 1
	if id := protofield.Find(t.Encoded, executorField, idField, valueField); len(id) > 0 {
		return executorPrefix + string(id)
	}
	return t.ID
}

// lend adds tasks, executors and their resources to a loan. It creates the loan if needed.
func (m *Master) lend(agent, framework, name string, since time.Time, more loanShare) {
	l := loan{agent: agent, framework: framework, name: name, since: since}
	if old := m.loans.get(l.key()); old != nil {
		l = *old
		if since.Before(l.since) { // keep the earliest time: a reported executor gets the current time, then its tasks bring their start times
			l.since = since
		}
	} else {
		m.nextLoan++
		l.number = m.nextLoan
	}
	l.loanShare = loanShare{l.tasks + more.tasks, l.executors + more.executors, addOrKeep(l.resources, more.resources)}
	m.storeLoan(l)
}

// repay subtracts from a loan, and ends the loan if nothing is left.
func (m *Master) repay(key string, less loanShare) {
	l := *m.loans.get(key)
	l.loanShare = loanShare{l.tasks - less.tasks, l.executors - less.executors, l.resources.Minus(less.resources)}
	m.storeLoan(l)
}

// storeLoan stores a loan, or removes it if it's empty. It tells the allocator, if the allocator knows the agent.
func (m *Master) storeLoan(l loan) {
	m.budget.Weigh(l.resources.Size())
	a := m.agents.get(l.agent)
	l.told = a != nil && !a.joining
	var update allocator.Update
	if l.tasks+l.executors == 0 {
		m.loans.remove(l.key())
		update = allocator.Returned{Framework: l.framework, Agent: l.agent, Task: l.name}
	} else {
		m.loans.put(&l)
		update = l.forAllocator()
	}
	if l.told {
		m.updateAllocator(update)
	}
}

// adoptBorrowingTask handles a task that an agent has reported. If the task is marked as borrowing, it's added to its loan.
func (m *Master) adoptBorrowingTask(t *Task) {
	const labelsField = 10
	if !hasMark(t.Encoded, labelsField) {
		return
	}
	t.borrowing = borrowing
	if t.freed {
		return
	}
	since := m.now.Wall
	if first, ok := t.FirstTimestamp(); ok && first > 0 && first < seconds(since) {
		since = time.UnixMilli(int64(first * 1000))
	}
	m.lend(t.Agent, t.Framework, t.loanName(), since, loanShare{tasks: 1, resources: t.Resources})
}

func (m *Master) adoptBorrowingExecutor(e *Executor) {
	const labelsField = 14
	if e.borrows = hasMark(e.Encoded, labelsField); e.borrows {
		m.lend(e.Agent, e.Framework, executorPrefix+e.ID, m.now.Wall, loanShare{executors: 1, resources: e.Resources})
	}
}

// repayTask takes a task out of its loan, if it has one. Call it once, when the task ends or leaves its framework.
func (m *Master) repayTask(t *Task) {
	if t.borrowing != notBorrowing && !t.freed {
		m.repay(loanKey(t.Agent, t.Framework, t.loanName()), loanShare{tasks: 1, resources: t.Resources})
	}
}

func (m *Master) repayExecutor(e *Executor) {
	if e.borrows {
		m.repay(loanKey(e.Agent, e.Framework, executorPrefix+e.ID), loanShare{executors: 1, resources: e.Resources})
	}
}

// lendingSnapshot returns the loans, the borrowed offers and the notices that a newly started allocator needs.
func (s *State) lendingSnapshot() (updates []allocator.Update) {
	for l := range s.loans.below("") {
		if l.told && s.Agent(l.agent) != nil {
			updates = append(updates, l.forAllocator())
		}
	}
	offered := map[string]allocator.BorrowedOffer{}
	for o := range s.Offers() {
		if !o.borrowed.IsEmpty() {
			key := taskKey(o.Framework, o.Agent)
			offered[key] = allocator.BorrowedOffer{Framework: o.Framework, Agent: o.Agent, Resources: addOrKeep(offered[key].Resources, o.borrowed)}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(offered)) {
		updates = append(updates, offered[key])
	}
	for n := range s.notices.below("") {
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(n.loans)), func(name string) bool {
			return !n.covers(s.loans.get(loanKey(n.agent, n.framework, name)))
		})
		if len(names) > 0 && s.Agent(n.agent) != nil {
			updates = append(updates, allocator.Noticed{Notice: allocator.Notice{
				Framework: n.framework, Agent: n.agent, Resources: n.resources, Deadline: n.deadline, Tasks: names, Owner: n.owner,
			}})
		}
	}
	return updates
}

func (s *State) borrowingTasks() (count int) {
	for l := range s.loans.below("") {
		count += l.tasks
	}
	return count
}
