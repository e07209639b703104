package agent

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// Limits on the updates that a custom executor sends about one task. All their records must fit into one piece of work.
const (
	// maxWaitingUpdates may wait for their acknowledgement, besides the terminal one.
	maxWaitingUpdates = 48
	// keptUpdates stay after they're acknowledged: for readers, and to recognize repeats.
	keptUpdates = 16
	// smallUpdate is the size up to which a task can make progress even if the agent has no room, in bytes.
	smallUpdate = 4 << 10
	// reservedForUpdates is what each task is charged for that from the start.
	reservedForUpdates = 4 * smallUpdate
)

// executorUpdate records an update from a custom executor, and acknowledges it. One that comes twice or after the task's end is
// only acknowledged.
func (a *Agent) executorUpdate(e *executor, status *mesos.TaskStatus) Answer {
	switch t := e.framework.tasks[status.GetTaskId().GetValue()]; {
	case t != nil && (t.executor != e || t.group.queued):
		a.counts.invalidUpdates++
		return AnswerForeign
	case t != nil && t.stream.has(status.GetUuid()):
	case t == nil || terminal(t.state):
		a.counts.invalidUpdates++
	case !a.hasRoomFor(t, status):
		return AnswerFull
	case terminal(status.GetState()):
		a.terminate(t, a.completeStatus(t, status))
	default:
		a.update(t, a.completeStatus(t, status))
	}
	if !e.used {
		e.used = true
		a.recordExecutor(e)
	}
	a.tellExecutor(e, &executorv1.Event{Type: executorv1.Event_ACKNOWLEDGED.Enum(), Acknowledged: &executorv1.Event_Acknowledged{
		TaskId: status.GetTaskId(), Uuid: status.GetUuid(),
	}})
	return AnswerAccepted
}

// has reports whether one of the statuses has a UUID.
func (s *stream) has(uuid []byte) bool {
	return slices.ContainsFunc(s.uuids, func(other []byte) bool { return bytes.Equal(other, uuid) })
}

func (a *Agent) hasRoomFor(t *task, status *mesos.TaskStatus) bool {
	size, last := proto.Size(status), terminal(status.GetState())
	if size <= smallUpdate && (last || len(t.stream.waiting) == 0) {
		return true
	}
	return (last || len(t.stream.waiting) < maxWaitingUpdates) && a.lacks(t.framework(), size) == ""
}

// completeStatus adds what the agent knows about the container. As in Mesos, an executor may report other addresses, and a
// container that is nested in its own. An ID with too many levels is ignored: clients couldn't decode responses that contain it.
func (a *Agent) completeStatus(t *task, status *mesos.TaskStatus) *mesos.TaskStatus {
	c, told := t.executor.container, status.GetContainerStatus()
	status.ContainerStatus = a.containerStatus(c)
	if len(told.GetNetworkInfos()) > 0 {
		status.ContainerStatus.NetworkInfos = told.GetNetworkInfos()
	}
	root := told.GetContainerId()
	for levels := 1; root.GetParent() != nil && levels < containerizer.MaxDepth; levels++ {
		root = root.GetParent()
	}
	if root.GetParent() == nil && root.GetValue() == c.id {
		status.ContainerStatus.ContainerId = told.GetContainerId()
	}
	if t.kill != nil && t.kill.by != "" && status.GetState() == mesos.TaskState_TASK_KILLED {
		status.Message = proto.String(t.kill.text(status.GetMessage()))
	}
	return status
}

// trimUpdates forgets the data of the update that has just been acknowledged, and the oldest update if there
// are too many. If the principal has no room, little more than the UUID stays. The caller records the stream's new counts.
func (a *Agent) trimUpdates(t *task, u update) {
	s := &t.stream
	i := s.acknowledged() - 1
	if t.ofCustomExecutor() && a.lacks(t.framework(), 0) != "" {
		s.statuses = slices.Clone(s.statuses)
		s.statuses[i] = encode(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &t.id}, State: &u.state, Uuid: u.uuid})
	}
	if len(s.statuses[i]) < len(u.status) {
		a.write(t.updateKey(i), record.Update{Status: s.statuses[i]}.Encode())
	}
	if s.acknowledged() > keptUpdates {
		a.write(t.updateKey(0), nil)
		s.statuses, s.uuids = slices.Clone(s.statuses[1:]), s.uuids[1:]
		s.dropped++
	}
	a.chargeUpdates(t)
}

// chargeUpdates charges a principal for the updates of a task that it can make large. Without a custom executor, that's only the
// last one: its message can quote an image or a server. sizeOf counts the networks in the others.
func (a *Agent) chargeUpdates(t *task) {
	size, statuses := 0, t.stream.statuses
	switch {
	case t.ofCustomExecutor():
		if !terminal(t.state) {
			size = reservedForUpdates
		}
		for _, s := range statuses {
			size += len(s)
		}
		for _, u := range t.stream.waiting {
			size += len(u.status)
		}
	case terminal(t.state):
		size = len(statuses[len(statuses)-1])
	default:
		return
	}
	a.charge(t.framework(), size-t.stream.charged)
	t.size, t.stream.charged = t.size+size-t.stream.charged, size
}
