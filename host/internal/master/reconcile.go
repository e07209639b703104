package master

import (
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"google.golang.org/protobuf/proto"
)

// reconcile sends a framework the state of the given tasks, or of all its tasks if there are none.
func (m *Master) reconcile(f *Framework, tasks []*scheduler.Call_Reconcile_Task) {
	m.count(countReconcileTasks)
	if len(tasks) == 0 {
		m.tasks.each(taskPrefix(f.ID), func(t *Task) { m.sendStatusOf(f, t, m.latest(t)) })
		return
	}
	loop.Each(m.budget, tasks, func(t *scheduler.Call_Reconcile_Task) {
		if s := m.reconciled(f, t.GetTaskId().GetValue(), t.GetAgentId().GetValue()); s != nil {
			m.sendStatus(f, s)
		}
	})
}

// Reconcile is a part of a RECONCILE that is too large to answer at once. The caller sends each page when the framework has read the earlier
// ones. The first part has no tasks, and stands for the call itself.
type Reconcile struct {
	Framework string
	Stream    StreamID
	Tasks     []Asked
	Reply     ReplyID
}

// Asked is a task that a framework has asked about. Agent may be empty.
type Asked struct {
	Task, Agent string
	// Known says that the master had the task at the time of the call. If it has lost the task since, the framework has been told why.
	Known bool
}

func (ev Reconcile) subject(*Master) subject { return frameworkSubject(ev.Framework) }
func (ev Reconcile) handle(m *Master) {
	f := m.frameworks.get(ev.Framework)
	if f == nil || !f.Connected || f.Stream != ev.Stream {
		m.reply(ev.Reply, ReplyConflict, "the framework has been removed or has subscribed again")
		return
	}
	if len(ev.Tasks) == 0 {
		m.count(countReconcileTasks)
	}
	loop.Each(m.budget, ev.Tasks, func(asked Asked) {
		if !asked.Known {
			if s := m.reconciled(f, asked.Task, asked.Agent); s != nil {
				m.sendStatus(f, s)
			}
		} else if t := m.tasks.get(taskKey(f.ID, asked.Task)); t != nil && !m.mayBeElsewhere(t) {
			m.sendStatus(f, m.latest(t))
		}
	})
	m.replyWhenDone(ev.Reply)
}

// latest returns a status with the latest state that the framework has been told.
func (m *Master) latest(t *Task) *mesos.TaskStatus {
	state := t.UpdateState
	if t.UpdateUUID == [16]byte{} {
		state = t.State
	}
	s := m.ownStatus(t.ID, t.Agent, state, mesos.TaskStatus_REASON_RECONCILIATION, "Reconciliation: Latest task state")
	if last := m.decodeLatest(t); last != nil {
		s.ContainerStatus, s.CheckStatus, s.Healthy = last.GetContainerStatus(), last.GetCheckStatus(), last.Healthy
	}
	return s
}

// decodeLatest is like Task.LatestStatus, but counts toward the step's budget.
func (m *Master) decodeLatest(t *Task) *mesos.TaskStatus {
	m.weighLatest(t)
	return t.LatestStatus()
}

// weighLatest returns a task's latest status in encoded form, and counts it toward the step's budget.
func (m *Master) weighLatest(t *Task) []byte {
	const perTouch = 128 // an executor can pack a thousand parts into a status, which makes it a hundred times slower to decode
	_, encoded := t.lastStatus()
	for range len(encoded) / perTouch {
		m.budget.Touch()
	}
	return encoded
}

// reconciled returns the status of one of the framework's tasks, or nil if it isn't known yet.
func (m *Master) reconciled(f *Framework, task, agent string) *mesos.TaskStatus {
	if t := m.tasks.get(taskKey(f.ID, task)); t != nil {
		if m.mayBeElsewhere(t) {
			return nil
		}
		return m.latest(t)
	}
	if t := m.unreachableTasks.get(taskKey(f.ID, task)); t != nil && !m.mayBeElsewhere(t) {
		agent = t.Agent
	}
	state, message := m.missing(agent)
	if state == mesos.TaskState_TASK_STAGING {
		return nil
	}
	s := m.ownStatus(task, agent, lostOr(f, state), mesos.TaskStatus_REASON_RECONCILIATION, "Reconciliation: "+message)
	if state == mesos.TaskState_TASK_UNREACHABLE {
		s.UnreachableTime = &mesos.TimeInfo{Nanoseconds: proto.Int64(m.unreachableAgents.get(agent).since.UnixNano())}
	}
	return s
}

// missing returns the state of an unknown task, based on its agent. The agent's id may be empty. TASK_STAGING
// means that the state isn't known yet.
func (m *Master) missing(agent string) (state mesos.TaskState, message string) {
	_, changing := m.turns[agent]
	switch {
	case m.recoveredAgents.get(agent) != nil, changing, m.reconciling(agent), agent == "" && m.recoveredAgents.len() > 0:
		return mesos.TaskState_TASK_STAGING, ""
	case m.agents.get(agent) != nil:
		return mesos.TaskState_TASK_GONE, "Task is unknown to the agent"
	case m.unreachableAgents.get(agent) != nil:
		return mesos.TaskState_TASK_UNREACHABLE, "Task is unreachable"
	case m.goneAgents.get(agent) != nil:
		return mesos.TaskState_TASK_GONE_BY_OPERATOR, "Task is gone"
	default:
		return mesos.TaskState_TASK_UNKNOWN, "Task is unknown"
	}
}

// operationStates maps the result of missing to an operation's state.
var operationStates = map[mesos.TaskState]mesos.OperationState{
	mesos.TaskState_TASK_STAGING:          mesos.OperationState_OPERATION_RECOVERING,
	mesos.TaskState_TASK_GONE:             mesos.OperationState_OPERATION_UNKNOWN,
	mesos.TaskState_TASK_UNREACHABLE:      mesos.OperationState_OPERATION_UNREACHABLE,
	mesos.TaskState_TASK_GONE_BY_OPERATOR: mesos.OperationState_OPERATION_GONE_BY_OPERATOR,
	mesos.TaskState_TASK_UNKNOWN:          mesos.OperationState_OPERATION_UNKNOWN,
}

var operationMessages = map[mesos.OperationState]string{
	mesos.OperationState_OPERATION_RECOVERING:       "Agent is recovering",
	mesos.OperationState_OPERATION_UNKNOWN:          "Operation is unknown",
	mesos.OperationState_OPERATION_UNREACHABLE:      "Agent is unreachable",
	mesos.OperationState_OPERATION_GONE_BY_OPERATOR: "Agent is gone",
}
