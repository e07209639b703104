package master

import (
	"bytes"
	"net"
	"strconv"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"google.golang.org/protobuf/proto"
)

// reconcileTasks reconciles the master's tasks on a returning agent with those that the agent reports.
func (m *Master) reconcileTasks(agent string, r *registration) {
	reported := make(map[taskRef]*reportedTask, len(r.tasks))
	loop.Each(m.budget, r.tasks, func(rt *reportedTask) { reported[rt.taskRef] = rt })
	m.tasksOn.each(agent, func(t *Task) {
		f, ref := m.frameworks.get(t.Framework), t.ref()
		t = m.editTask(ref)
		if rt := reported[ref]; rt != nil && m.isOwners(r, f) && !rt.replaces(t) {
			a := m.agents.get(agent)
			m.reconcileTask(a, f, t, rt)
		} else {
			m.endUnreported(f, t)
		}
	})
}

// replaces reports whether t is running with different resources than known, which has the same ID. If so, the agent ignored known's launch.
func (t *reportedTask) replaces(known *Task) bool {
	return !Terminal(t.state) && !bytes.Equal(t.encoded, known.Encoded) && !t.resources.Equal(known.Resources)
}

// reconcileTask reconciles a task that both know.
func (m *Master) reconcileTask(a *Agent, f *Framework, t *Task, rt *reportedTask) {
	t.launch = 0
	m.launchArrived(t)
	m.takeStatuses(f, t, rt)
	state := forFramework(f, rt.state)
	if last := m.decodeLatest(t); last != nil {
		m.setState(t, state, last)
	} else {
		m.setState(t, state, &mesos.TaskStatus{State: state.Enum()})
	}
	if t.kill != nil && !Terminal(t.State) {
		m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: t.kill}})
	}
}

// endUnreported ends a task that the agent doesn't know, because it never received it or has forgotten it. Nobody
// else will tell the framework.
func (m *Master) endUnreported(f *Framework, t *Task) {
	state := mesos.TaskState_TASK_GONE
	switch {
	case t.freed:
		state = t.State
	case t.State == mesos.TaskState_TASK_STAGING:
		state = lostOr(f, mesos.TaskState_TASK_DROPPED)
	default:
		state = lostOr(f, state)
	}
	m.endTask(f, t, state, mesos.TaskStatus_REASON_RECONCILIATION, "Reconciliation: Task is unknown to the agent")
}

// stopEndedTask handles an agent's task that has already ended for its framework. It tells the agent to kill the
// task and to stop repeating its updates. Until the task ends there too, it's an orphan.
func (m *Master) stopEndedTask(a *Agent, r *registration, rt *reportedTask) {
	if rt.updateUUID != nil {
		m.tell(a, acknowledgement(rt.framework, rt.task, rt.updateUUID))
	}
	if !Terminal(rt.state) {
		m.tell(a, killMessage(rt.framework, rt.task))
		m.adoptOrphan(a.ID, r, rt.taskRef, rt.resources, false)
	}
}

// sendReturned tells frameworks that unreachable tasks have come back.
func (m *Master) sendReturned(refs []taskRef) {
	loop.Each(m.budget, refs, func(ref taskRef) {
		f := m.frameworks.get(ref.framework)
		t := m.tasks.get(taskKey(ref.framework, ref.task))
		if f == nil || t == nil {
			return
		}
		s := m.latest(t)
		s.Reason, s.Message = mesos.TaskStatus_REASON_AGENT_REREGISTERED.Enum(), proto.String("Agent reregistered")
		m.sendStatusOf(f, t, s)
	})
}

// loseUnreported ends the tasks that were unreachable and that the returning agent no longer has.
func (m *Master) loseUnreported(agent string) {
	m.endUnreachable(agent, mesos.TaskState_TASK_GONE, mesos.TaskStatus_REASON_RECONCILIATION, "Reconciliation: Task is unknown to the agent")
}

// endUnreachable ends the unreachable tasks of an agent. Frameworks that aren't partition-aware were already sent
// TASK_LOST when the agent became unreachable.
func (m *Master) endUnreachable(agent string, state mesos.TaskState, reason mesos.TaskStatus_Reason, message string) {
	m.budget.Do(func() bool {
		t := m.unreachableTasksOn.first(agent)
		if t != nil {
			m.endUnreachableTask(m.takeUnreachable(t.ref()), state, reason, message)
		}
		return t == nil
	})
}

func (m *Master) endUnreachableTask(t *Task, state mesos.TaskState, reason mesos.TaskStatus_Reason, message string) {
	f := m.editFramework(t.Framework)
	c := *t
	c.freed = true
	switch {
	case f == nil:
	case t.freed:
		// The framework hasn't acknowledged how it ended, and nobody else will report it.
		m.sendStatusOf(f, t, m.ownStatus(c.ID, c.Agent, c.State, reason, message))
	case !Terminal(c.State):
		s := m.ownStatus(c.ID, c.Agent, state, reason, message)
		c.appendStatus(s)
		c.State = state
		m.countEnd(c.State, s)
		m.sendStatusOf(f, t, s)
	}
	if f != nil {
		f.TasksByState[c.State]++
	}
	m.keepCompleted(&c)
}

func hostPort(address string) (host string, port int32) {
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return host, 0
	}
	return host, int32(n)
}
