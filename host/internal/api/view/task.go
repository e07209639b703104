package view

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// The numbers of fields in Task, TaskInfo, TaskStatus, ExecutorInfo and CommandInfo.
const (
	taskID, taskFramework, taskExecutor, taskAgent, taskState              = 2, 3, 4, 5, 6
	taskResources, taskStatuses, taskUpdateState, taskUpdateUUID, taskUser = 7, 8, 9, 10, 14
	infoExecutor, infoCommand                                              = 5, 7
	statusTask, statusAgent, statusExecutor, statusSource                  = 1, 5, 7, 9
	executorID, executorCommand                                            = 1, 7
	commandUser                                                            = 5
)

// inTask maps the fields that a Task copies from its TaskInfo to their numbers there.
var inTask = [...]protofield.Number{
	1:  1,  // name
	8:  15, // health_check
	9:  13, // container
	10: 11, // labels
	11: 12, // discovery
	12: 16, // kill_policy
	15: 17, // limits
}

// TaskMessage converts a task to a message.
func TaskMessage(t *master.Task) *mesos.Task {
	m := decodeTask(appendTask(make([]byte, 0, 512), t))
	m.Resources = wire.ToMesos(t.Resources, refined)
	return m
}

// statuses returns only the statuses of TaskMessage.
func statuses(t *master.Task) []*mesos.TaskStatus {
	var b []byte
	for status := range t.EncodedStatuses {
		b = appendStatus(b, t, status)
	}
	return decodeTask(b).GetStatuses()
}

func decodeTask(b []byte) *mesos.Task {
	m := &mesos.Task{}
	_ = proto.UnmarshalOptions{AllowPartial: true}.Unmarshal(b, m) // its parts have been decoded before
	return m
}

// EncodedTasks yields the TaskMessage of each task in protobuf, which is valid until the next one. It decodes nothing.
func EncodedTasks(all iter.Seq[*master.Task]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		var b []byte
		resources := resourceField{number: taskResources, format: refined}
		for page := range Pages(all) {
			for few := range slices.Chunk(page, 32) {
				master.Prefetch(few)
				prefetchResources(few)
				for _, t := range few {
					if b = resources.append(appendTask(b[:0], t), t.Resources); !yield(b) {
						return
					}
				}
			}
		}
	}
}

// prefetchResources is like master.Prefetch, for the resources of the tasks.
//
//go:noinline
func prefetchResources(tasks []*master.Task) (sum int) {
	for _, t := range tasks {
		sum += t.Resources.Len()
	}
	return sum
}

// appendTask appends a Task without its resources.
func appendTask(b []byte, t *master.Task) []byte {
	b = appendDescription(b, t.Encoded)
	b = appendID(appendID(appendID(b, taskID, t.ID), taskFramework, t.Framework), taskAgent, t.Agent)
	b = append(b, taskState<<3, byte(t.State)) //nolint:gosec // states are small
	for status := range t.EncodedStatuses {
		b = appendStatus(b, t, status)
	}
	if t.UpdateUUID != [16]byte{} {
		b = protofield.AppendVarint(b, taskUpdateState, uint64(t.UpdateState)) //nolint:gosec // as protobuf does
		b = protofield.AppendBytes(b, taskUpdateUUID, t.UpdateUUID[:])
	}
	return b
}

// appendDescription appends the fields of a Task that come from its TaskInfo.
func appendDescription(b, info []byte) []byte {
	var user, executorUser []byte
	for f := protofield.Scan(info); f.Next(); {
		switch {
		case f.Type != protofield.BytesType:
		case f.Number == infoCommand:
			user = protofield.Find(f.Value, commandUser)
		case f.Number == infoExecutor:
			if id := protofield.Find(f.Value, executorID); len(id) > 0 {
				b = protofield.AppendBytes(b, taskExecutor, id)
			}
			executorUser = protofield.Find(f.Value, executorCommand, commandUser)
		case int(f.Number) < len(inTask) && inTask[f.Number] != 0:
			b = protofield.AppendBytes(b, inTask[f.Number], f.Value)
		}
	}
	if len(user) == 0 {
		user = executorUser
	}
	if len(user) > 0 {
		b = protofield.AppendBytes(b, taskUser, user)
	}
	return b
}

// appendStatus appends a status with the IDs that the state omits. The executor of a command task has the task's ID.
func appendStatus(b []byte, t *master.Task, status []byte) []byte {
	ownExecutor := false
	for f := protofield.Scan(status); f.Next() && f.Number != statusExecutor; { // the master has encoded them in order
		if f.Number == statusSource {
			ownExecutor = f.Value[0] == byte(mesos.TaskStatus_SOURCE_EXECUTOR)
			break
		}
	}
	id := sizeOfID(t.ID)
	size := id + sizeOfID(t.Agent) + len(status)
	if ownExecutor {
		size += id
	}
	b = appendID(protofield.AppendHead(b, taskStatuses, size), statusTask, t.ID)
	b = appendID(append(b, status...), statusAgent, t.Agent)
	if ownExecutor {
		b = appendID(b, statusExecutor, t.ID)
	}
	return b
}
