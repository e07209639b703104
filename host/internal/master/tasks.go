package master

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (t *Task) ref() taskRef { return taskRef{t.Framework, t.ID} }

// addTask adds a task whose resources are already accounted for.
func (m *Master) addTask(t *Task) {
	m.tasks.put(t)
	if f := m.editFramework(t.Framework); f != nil {
		f.TasksByState[t.State]++
	}
}

// dropTask removes a task from those that are neither completed nor unreachable. Its resources must already be
// released.
func (m *Master) dropTask(t *Task) {
	m.repayTask(t)
	m.tasks.remove(taskKey(t.Framework, t.ID))
}

// setState changes a task's state because of a status. The caller must be allowed to modify the task. A task that
// has ended keeps its state. When a task ends, its resources are released at once, whether or not the framework
// knows yet.
func (m *Master) setState(t *Task, state mesos.TaskState, why *mesos.TaskStatus) {
	if t.freed {
		return
	}
	if m.countState(t, state, why); Terminal(state) {
		m.freeTask(t)
	}
}

// countState is setState for a task that hasn't ended, but leaves its resources as they are.
func (m *Master) countState(t *Task, state mesos.TaskState, why *mesos.TaskStatus) {
	if f := m.editFramework(t.Framework); f != nil {
		f.TasksByState[t.State]--
		f.TasksByState[state]++
	}
	if t.State = state; Terminal(state) {
		m.countEnd(state, why)
	}
}

func (m *Master) countEnd(state mesos.TaskState, why *mesos.TaskStatus) {
	if c, ok := terminalCounters[state]; ok {
		m.count(c)
	}
	// An agent can make up any number of reasons and sources.
	if why.Reason != nil && why.GetState() == state && mesos.TaskStatus_Reason_name[int32(why.GetReason())] != "" &&
		mesos.TaskStatus_Source_name[int32(why.GetSource())] != "" {
		m.counters().add(m.rev, reasonName(why))
	}
}

// freeTask releases a task's resources.
func (m *Master) freeTask(t *Task) {
	if t.freed {
		return
	}
	m.repayTask(t)
	t.freed = true
	m.freeUsed(t.Framework, t.Agent, t.Resources)
}

// freeUsed releases the resources of a task or an executor.
func (m *Master) freeUsed(framework, agent string, r resource.Resources) {
	a := m.editAgent(agent)
	if a == nil {
		return // the agent is gone, and its accounting with it
	}
	m.weighUse(a, framework)
	a.free(framework, r)
	if !r.IsEmpty() && !a.joining {
		m.updateAllocator(allocator.Recovered{Framework: framework, Agent: agent, Resources: r})
		m.usedChanged(framework, agent)
	}
}

// completeTask moves a task that has ended to the completed tasks.
func (m *Master) completeTask(t *Task) {
	m.freeTask(t)
	m.dropTask(t)
	m.keepCompleted(t)
}

// nextPlace returns a text that sorts after all earlier ones. It sorts objects that have become part of the past.
func (m *Master) nextPlace() string {
	m.nextPast++
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, m.nextPast))
}

// keepCompleted adds a task to the completed ones, and forgets the oldest if there are too many.
func (m *Master) keepCompleted(t *Task) {
	if t.proven { // it's part of its principal's history, not its agent's
		t = new(*t) // an orphan may refer to the original
		t.account = m.accountOf(t.inheritedBy.Value().principal)
	}
	t.past, t.kill = m.nextPlace(), nil
	m.completedTasks.put(t)
	if m.hasTooMuchPast(t.account) { // older ones may be in any framework
		m.completedTasks.remove(taskPrefix(t.Framework) + t.past)
	}
	for m.completedTasksByID.size(t.Framework) > max(0, m.cfg.MaxCompletedTasks) {
		m.forgetCompleted(t.Framework)
	}
	if most := m.cfg.MaxPrincipalBytes / 4; t.account.past > most {
		m.budget.Do(func() bool { return t.account.past <= most || !m.forgetCompleted(t.Framework) })
	}
}

// forgetCompleted forgets a framework's oldest completed task. It reports whether there was one.
func (m *Master) forgetCompleted(framework string) bool {
	key, t := m.completedTasks.next(taskPrefix(framework), taskPrefix(framework))
	if t != nil {
		m.completedTasks.remove(key)
	}
	return t != nil
}

// completed returns a completed task, or nil.
func (m *Master) completed(ref taskRef) *Task {
	return m.completedTasksByID.find(ref.framework, ref.task)
}

// keepUnreachable moves a task to the unreachable ones, and forgets the oldest if there are too many. The agent
// must be on its way out, because its accounting isn't updated.
func (m *Master) keepUnreachable(t *Task) {
	m.dropTask(t)
	t.past = m.nextPlace()
	m.unreachableTasks.put(t)
	for m.unreachableTasksOf.size(t.Framework) > max(0, m.cfg.MaxUnreachableTasks) {
		m.forgetUnreachable(t.Framework)
	}
}

// forgetUnreachable forgets a framework's oldest unreachable task. It reports whether there was one.
func (m *Master) forgetUnreachable(framework string) bool {
	t := m.unreachableTasksOf.first(framework)
	if t != nil {
		m.takeUnreachable(t.ref())
	}
	return t != nil
}

// takeUnreachable removes a task from the unreachable ones and returns it, or nil if there is none.
func (m *Master) takeUnreachable(ref taskRef) *Task {
	t := m.unreachableTasks.remove(taskKey(ref.framework, ref.task))
	if t == nil {
		return nil
	}
	if f := m.editFramework(ref.framework); f != nil {
		f.TasksByState[t.State]--
	}
	return t
}

// cannotReturn reports whether a task has completed, or is unreachable and can only come back with another agent. A completed task with the
// ID of an unreachable one is an earlier task, and doesn't matter.
func (m *Master) cannotReturn(ref taskRef, agent string) bool {
	if t := m.unreachableTasks.get(taskKey(ref.framework, ref.task)); t != nil {
		return t.Agent != agent
	}
	return m.completed(ref) != nil
}

// maxStatuses is how many bytes of statuses a task keeps. Tasks need a few hundred, but an agent that was taken over could
// send any number of long ones.
const maxStatuses = linkv1.MaxStatuses

// shortStatus returns the part of a status that a task keeps. Data is left out, because readers never see it. Of a status
// that is longer than maxStatuses, only the essential parts remain. shortEncoded and linkv1.BriefStatuses must keep the same fields.
func shortStatus(s *mesos.TaskStatus) *mesos.TaskStatus {
	short := &mesos.TaskStatus{
		State: s.State, Message: s.Message, Source: s.Source, Reason: s.Reason, Timestamp: s.Timestamp,
		Uuid: s.GetUuid(), Healthy: s.Healthy, CheckStatus: s.GetCheckStatus(), Labels: s.GetLabels(),
		ContainerStatus: s.GetContainerStatus(), UnreachableTime: s.GetUnreachableTime(), Limitation: s.GetLimitation(),
		ExecutorId: s.GetExecutorId(),
	}
	if proto.Size(short) <= maxStatuses {
		return short
	}
	short.CheckStatus, short.Labels, short.ContainerStatus, short.Limitation, short.ExecutorId = nil, nil, nil, nil, nil
	if len(s.GetUuid()) > 16 {
		short.Uuid = nil
	}
	if s.Message != nil {
		short.Message = proto.String(display.Excerpt(s.GetMessage(), maxStatuses/2))
	}
	return short
}

// appendStatus adds a status to the task. It replaces the last one if both have the same state. The oldest ones are
// dropped if there are too many. Fields that the Task already has are left out.
func (t *Task) appendStatus(s *mesos.TaskStatus) {
	short := shortStatus(s)
	if short.GetExecutorId().GetValue() == t.ID {
		short.ExecutorId = nil
	}
	t.appendShort(encode(short), maxStatuses)
}

// appendShort does the rest of appendStatus with what is kept of a status. room limits the size of all statuses together.
func (t *Task) appendShort(one []byte, room int) {
	kept := t.statuses
	state := protofield.First(one).Whole // the state is the first field
	if at, last := t.lastStatus(); bytes.HasPrefix(last, state) {
		kept = kept[:at]
	}
	for len(kept)+len(one)+binary.MaxVarintLen32 > room && len(kept) > 0 {
		_, kept = nextStatus(kept)
	}
	buf := make([]byte, 0, len(kept)+len(one)+binary.MaxVarintLen32)
	buf = append(buf, kept...)
	buf = binary.AppendUvarint(buf, uint64(len(one)))
	t.statuses = append(buf, one...)
}

// lastStatus returns the latest encoded status and its offset, or nil if there is none.
func (t *Task) lastStatus() (at int, last []byte) {
	for rest := t.statuses; len(rest) > 0; {
		at = len(t.statuses) - len(rest)
		last, rest = nextStatus(rest)
	}
	return at, last
}

// seconds converts a time to a status's timestamp.
func seconds(t time.Time) float64 { return float64(t.UnixMicro()) / 1e6 }

// ownStatus returns a status from the master itself. It has no uuid, so nobody has to acknowledge it.
func (m *Master) ownStatus(task, agent string, state mesos.TaskState, reason mesos.TaskStatus_Reason, message string,
) *mesos.TaskStatus {
	s := &mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: proto.String(task)}, State: state.Enum(), Message: proto.String(message),
		Source: mesos.TaskStatus_SOURCE_MASTER.Enum(), Reason: reason.Enum(), Timestamp: proto.Float64(seconds(m.now.Wall)),
	}
	if agent != "" {
		s.AgentId = &mesos.AgentID{Value: proto.String(agent)}
	}
	return s
}

// sendStatus sends a status to a framework if it is connected.
func (m *Master) sendStatus(f *Framework, s *mesos.TaskStatus) {
	m.send(f, &scheduler.Event{
		Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: s},
	})
}

// sendStatusOf is like sendStatus, for an update from the master itself. It sends nothing if the task mayBeElsewhere. An agent that was taken
// over can make up any number of tasks, and lose them again. That mustn't end the framework's stream, so updates about tasks without a proof
// may be dropped. All others must arrive, because nobody repeats them.
func (m *Master) sendStatusOf(f *Framework, t *Task, s *mesos.TaskStatus) {
	if f.Connected && !m.mayBeElsewhere(t) {
		m.emit(SendScheduler{Framework: f.ID, Stream: f.Stream, Losable: t.reported && !t.proven, Event: &scheduler.Event{
			Type: scheduler.Event_UPDATE.Enum(), Update: &scheduler.Event_Update{Status: s},
		}})
	}
}

// lostOr returns state for partition-aware frameworks, and TASK_LOST for others.
func lostOr(f *Framework, state mesos.TaskState) mesos.TaskState {
	if f.Capabilities.PartitionAware() {
		return state
	}
	return mesos.TaskState_TASK_LOST
}

// endTask ends a task because the master decided so. It tells the framework and completes the task.
func (m *Master) endTask(f *Framework, t *Task, state mesos.TaskState, reason mesos.TaskStatus_Reason, message string) {
	s := m.ownStatus(t.ID, t.Agent, state, reason, message)
	t.appendStatus(s)
	m.setState(t, state, s)
	m.sendStatusOf(f, t, s)
	m.completeTask(t)
}
