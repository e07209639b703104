package master

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// removeFramework closes a framework's stream, kills its tasks and retires its id. This may take several steps,
// but the framework is already disconnected, and agents can't add more of its tasks.
func (m *Master) removeFramework(f *Framework) {
	m.disconnectFramework(f)
	f.leaving = true
	id := f.ID
	m.returnOffers(m.offersOf, id, false)
	m.eachAgentOf(id, func(a *Agent) { m.tell(a, shutdownFramework(id)) })
	if f.disputed {
		m.shutDownOrphans(f)
	}
	m.budget.Do(func() bool {
		t := m.tasks.first(taskPrefix(id))
		if t != nil {
			m.killForRemoval(m.editTask(t.ref()))
		}
		return t == nil
	})
	m.orphanExecutors(id)
	m.dropOperations(id)
	m.budget.Then(func() {
		f := m.editFramework(id)
		m.dropFramework(f)
		m.keepFramework(f)
		m.forgetOwner(id)
		m.info("framework removed", slog.String("framework", id))
	})
}

// disconnectFramework disconnects a framework that won't come back.
func (m *Master) disconnectFramework(f *Framework) {
	if f.Connected {
		m.emit(CloseStream{Stream: f.Stream})
		m.cancelTimer(TimerHeartbeat, f.ID)
		f.Connected, f.Active, f.Stream = false, false, ""
		m.dropRequests(f)
		f.UnregisteredTime = m.now.Wall
		m.updateAllocator(allocator.FrameworkChanged{Framework: f.forAllocator()})
	}
	m.cancelTimer(TimerFailover, f.ID)
	if f.UnregisteredTime.IsZero() {
		f.UnregisteredTime = m.now.Wall
	}
}

// dropFramework removes a framework without tasks and offers from those that haven't completed.
func (m *Master) dropFramework(f *Framework) {
	m.frameworks.remove(f.ID)
	m.charge(f.account, -f.charged, 0)
	m.setInherited(f, 0)
	m.updateAllocator(allocator.FrameworkRemoved{ID: f.ID})
}

// killForRemoval ends a task of a framework that is being removed. There is no stream on which to report it. On its agent,
// the task may take a while to end. Until then, it is an orphan: its resources still count for its role, and whoever gets the framework's
// id next doesn't hear of it.
func (m *Master) killForRemoval(t *Task) {
	if !t.freed {
		defer m.leaveOrphan(t.ref(), t.Agent, orphan{ending: t.Resources, foreign: true, task: t})
		s := m.ownStatus(t.ID, t.Agent, mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_FRAMEWORK_REMOVED,
			"Framework "+t.Framework+" removed")
		t.appendStatus(s)
		m.countState(t, mesos.TaskState_TASK_KILLED, s)
		m.repayTask(t)
		t.freed = true // the orphan has them now
	}
	m.completeTask(t)
}

// keepFramework adds a framework to the completed ones. If there are too many, the principal that has the most loses its oldest.
// Forgetting may take several steps; the id can't be used again until all of them are done.
func (m *Master) keepFramework(f *Framework) {
	f.past = m.nextPlace()
	f.Constraints, f.constraints = nil, allocatorParts{} // nobody pays for them anymore
	m.completedFrameworks.put(f)
	m.budget.Do(func() bool {
		if m.completedFrameworks.len() <= max(0, m.cfg.MaxCompletedFrameworks) {
			return true
		}
		oldest := m.completedFrameworksOf.firstOfLargest()
		m.forgetTasks(oldest.ID)
		m.budget.Then(func() { m.completedFrameworks.remove(oldest.past) })
		return false
	})
}

// forgetTasks forgets a framework's completed and unreachable tasks. It may continue in later steps.
func (m *Master) forgetTasks(framework string) {
	m.budget.Do(func() bool { return !m.forgetCompleted(framework) && !m.forgetUnreachable(framework) })
}
