package master

import (
	"log/slog"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"google.golang.org/protobuf/proto"
)

// statusUpdate handles a status update from an agent. The agent repeats it until it is acknowledged, and the
// framework gets the repetitions, unless one is still waiting in its stream.
func (m *Master) statusUpdate(a *Agent, u *linkv1.StatusUpdate, ev AgentMessage) {
	m.count(countStatusUpdates)
	status := ev.status
	if ev.invalid != nil {
		m.count(countInvalidUpdates)
		m.warn("malformed status update dropped", slog.String("agent", a.ID))
		return
	}
	if m.orphanStatus(a, u, status) {
		return
	}
	f := m.frameworks.get(u.GetFrameworkId())
	if f == nil {
		m.unknownUpdate(a, u, status.GetTaskId().GetValue())
		return
	}
	if p := u.GetPrincipal(); len(p) > 0 && string(p) != f.Principal { // it's about a task of the ID's former owner
		m.count(countInvalidUpdates)
		m.tell(a, acknowledgement(f.ID, status.GetTaskId().GetValue(), u.GetUuid()))
		return
	}
	status.AgentId = &mesos.AgentID{Value: proto.String(a.ID)} // an agent can't speak for another
	status.Uuid = u.GetUuid()
	status.State = forFramework(f, status.GetState()).Enum()
	ref := taskRef{f.ID, status.GetTaskId().GetValue()}
	t := m.editTask(ref)
	if t == nil || t.Agent != a.ID {
		if t != nil || m.cannotReturn(ref, a.ID) {
			m.lateUpdate(a, u, status)
			return
		}
		m.strayUpdate(f, status)
		return
	}
	if t.launchedAfter(u) {
		m.count(countInvalidUpdates)
		return
	}
	m.count(countValidUpdates)
	explainTakeBack(t, status)
	m.takeUpdate(f, t, status, stateOf(u.GetLatestState()))
	if !m.mayBeElsewhere(t) {
		m.sendStatus(f, status)
	}
}

// strayUpdate handles an update for an unknown task. Like Mesos, the master forwards it, unless it's still waiting for agents.
func (m *Master) strayUpdate(f *Framework, status *mesos.TaskStatus) {
	m.count(countValidUpdates)
	if m.mayBeElsewhere(nil) {
		return
	}
	if f.strayUpdates < maxStrayUpdates {
		m.editFramework(f.ID).strayUpdates++
	}
	m.sendStatus(f, status)
}

// launchedAfter reports whether the agent sent an update before it got the task's launch. If so, the update is about an earlier task with this ID.
func (t *Task) launchedAfter(u *linkv1.StatusUpdate) bool {
	return u.GetNextLaunch() != 0 && u.GetNextLaunch() <= t.launch
}

// takeUpdate applies an update to a task. latest is the task's latest state, which may be newer than the update.
func (m *Master) takeUpdate(f *Framework, t *Task, status *mesos.TaskStatus, latest mesos.TaskState) {
	m.launchArrived(t)
	again := [16]byte(status.GetUuid()) == t.UpdateUUID
	t.UpdateState, t.UpdateUUID, t.acknowledged = status.GetState(), [16]byte(status.GetUuid()), false
	if !again {
		t.appendStatus(status)
		m.trimStatuses(t)
	}
	if Terminal(status.GetState()) || latest == mesos.TaskState_TASK_STARTING {
		latest = status.GetState()
	}
	m.setState(t, forFramework(f, latest), status)
}

// stateOf converts a state that an agent has sent. States that this release doesn't know become TASK_UNKNOWN.
func stateOf(n int32) mesos.TaskState {
	if _, known := mesos.TaskState_name[n]; known {
		return mesos.TaskState(n)
	}
	return mesos.TaskState_TASK_UNKNOWN
}

// forFramework converts a state to one that the framework understands.
func forFramework(f *Framework, s mesos.TaskState) mesos.TaskState {
	switch s {
	case mesos.TaskState_TASK_DROPPED, mesos.TaskState_TASK_UNREACHABLE, mesos.TaskState_TASK_GONE,
		mesos.TaskState_TASK_GONE_BY_OPERATOR, mesos.TaskState_TASK_UNKNOWN:
		return lostOr(f, s)
	default:
		return s
	}
}

// lateUpdate handles an update of a task that has already ended for its framework. It tells the agent to stop
// repeating the update, and to kill the task if it is still running.
func (m *Master) lateUpdate(a *Agent, u *linkv1.StatusUpdate, status *mesos.TaskStatus) {
	m.count(countValidUpdates)
	task := status.GetTaskId().GetValue()
	m.tell(a, acknowledgement(u.GetFrameworkId(), task, u.GetUuid()))
	if !Terminal(stateOf(u.GetLatestState())) && !Terminal(status.GetState()) {
		m.tell(a, killMessage(u.GetFrameworkId(), task))
	}
}

// unknownUpdate handles an update of an unknown or removed framework.
func (m *Master) unknownUpdate(a *Agent, u *linkv1.StatusUpdate, task string) {
	m.count(countInvalidUpdates)
	if !m.completedFramework(u.GetFrameworkId()) {
		m.warn("status update of an unknown framework dropped", slog.String("agent", a.ID),
			slog.String("framework", u.GetFrameworkId()))
		return
	}
	m.tell(a, acknowledgement(u.GetFrameworkId(), task, u.GetUuid()))
	if !Terminal(stateOf(u.GetLatestState())) {
		m.tell(a, shutdownFramework(u.GetFrameworkId()))
	}
}

func acknowledgement(framework, task string, uuid []byte) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{
		FrameworkId: framework, TaskId: task, Uuid: uuid,
	}}}
}

func killMessage(framework, task string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{
		FrameworkId: framework, TaskId: task, KilledBy: linkv1.ByMaster, // so a custom executor can't ignore it
	}}}
}

func shutdownFramework(framework string) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{
		FrameworkId: framework,
	}}}
}

// acknowledge forwards an acknowledgement to the agent. If it is for the final update, the task is completed.
func (m *Master) acknowledge(f *Framework, call *scheduler.Call_Acknowledge) {
	m.count(countAcks)
	ref := taskRef{f.ID, call.GetTaskId().GetValue()}
	a := m.agents.get(call.GetAgentId().GetValue())
	if a == nil || !a.Connected || len(call.GetUuid()) != 16 || validateID(ref.task) != nil {
		m.count(countInvalidAcks)
		return
	}
	t := m.tasks.get(taskKey(ref.framework, ref.task))
	if t != nil && (t.Agent != a.ID || t.UpdateUUID != [16]byte(call.GetUuid())) {
		m.count(countInvalidAcks)
		m.complain(slog.LevelWarn, f.Principal, "acknowledgement without a matching update dropped", slog.String("framework", f.ID),
			slog.String("task", ref.task))
		return
	}
	m.count(countValidAcks)
	if m.takeAcknowledgement(ref, t) {
		m.tell(a, acknowledgement(f.ID, ref.task, call.GetUuid()))
	}
	if t != nil && Terminal(t.UpdateState) {
		m.completeTask(m.editTask(ref))
	}
}

// maxStrayUpdates limits Framework.strayUpdates, so that a framework can't save up acknowledgements for a flood.
const maxStrayUpdates = 10_000

// takeAcknowledgement reports whether an agent may be waiting for an acknowledgement. t is nil if the task is unknown.
//
// A framework can send acknowledgements faster than an agent handles them, so agents get only one for each update that they
// send. If that one gets lost, the agent repeats its update, which makes room for another.
func (m *Master) takeAcknowledgement(ref taskRef, t *Task) bool {
	if t != nil {
		first := !t.acknowledged
		t.acknowledged = true
		return first
	}
	if m.frameworks.get(ref.framework).strayUpdates == 0 || m.completed(ref) != nil { // see lateUpdate
		return false
	}
	m.editFramework(ref.framework).strayUpdates--
	return true
}

// executorMessage forwards data from an executor to its framework.
func (m *Master) executorMessage(a *Agent, msg *linkv1.FrameworkMessage) {
	m.count(countExecutorMessages)
	f := m.frameworkOn(a, msg.GetFrameworkId())
	if f == nil || !f.Connected {
		m.count(countInvalidExecutorMessages)
		return
	}
	m.count(countValidExecutorMessages)
	m.send(f, &scheduler.Event{Type: scheduler.Event_MESSAGE.Enum(), Message: &scheduler.Event_Message{
		AgentId:    &mesos.AgentID{Value: proto.String(a.ID)},
		ExecutorId: &mesos.ExecutorID{Value: proto.String(msg.GetExecutorId())},
		Data:       append([]byte{}, msg.GetData()...), // required, even if it's empty
	}})
}
