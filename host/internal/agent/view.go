package agent

import (
	"fmt"
	"iter"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Framework is a framework as readers see it.
type Framework struct {
	ID string
	// Principal is empty if it has none.
	Principal string
	// Info is an encoded mesos.v1.FrameworkInfo, with the id.
	Info []byte
	// Completed are the last 150 executors that have ended, oldest first; fewer if their tasks were large.
	Completed []*Executor

	executors *iradix.Tree[*Executor]
	history   int // the memory that it takes once it has completed
}

// Message decodes Info.
func (f *Framework) Message() (*mesos.FrameworkInfo, error) {
	return decode[mesos.FrameworkInfo]("framework", f.ID, f.Info)
}

// Executors yields the executors that haven't ended, and those whose last update isn't acknowledged, sorted by id.
func (f *Framework) Executors() iter.Seq[*Executor] { return values(f.executors) }

// Executor returns one of Executors, or nil. If several have the id, it prefers one that hasn't ended.
func (f *Framework) Executor(id string) *Executor {
	found, _ := f.executors.Get([]byte(id))
	f.executors.Root().WalkPrefix([]byte(id+keySeparator), func(_ []byte, e *Executor) bool {
		if found == nil || e.State != ExecutorTerminated {
			found = e
		}
		return e.State != ExecutorTerminated
	})
	return found
}

// ExecutorState is the state of an executor.
type ExecutorState uint8

// The states of an executor.
const (
	// ExecutorRegistering means that its container is being launched, or that it hasn't subscribed.
	ExecutorRegistering ExecutorState = iota
	// ExecutorRunning means that its container is running.
	ExecutorRunning
	// ExecutorTerminating means that it's being killed, or that its container is being cleaned up.
	ExecutorTerminating
	// ExecutorTerminated means that its container has ended.
	ExecutorTerminated
)

// Executor is an executor as readers see it. A command task has no executor, so the agent shows one in its place, which
// has the task's id.
type Executor struct {
	ID        string
	Framework string
	// Principal is that of its framework.
	Principal string
	// Info is an encoded mesos.v1.ExecutorInfo. It's empty for a command task.
	Info []byte
	// User is the OS user that it runs as, unless Choice leaves that to the image.
	User   string
	Choice runas.Choice
	// Name is "Command Executor (Task: ...) (Command: ...)" for a command task.
	Name   string
	Source string
	// Container is the container's id.
	Container string
	// Directory is the sandbox's absolute path.
	Directory string
	// Role is the role that its resources are allocated to.
	Role string
	// Resources are the executor's own. For a command task, they are those of Mesos's command executor, although
	// nothing is charged for it.
	Resources resource.Resources
	// CommandTask is true if the executor stands for a command task.
	CommandTask bool
	// Labels are the executor's labels, or a command task's own. They may be nil.
	Labels *mesos.Labels
	State  ExecutorState
	// Pid is the id of the container's first process, or 0 if there is none.
	Pid int
	// Queued tasks wait for the container, and Tasks have started. Terminated tasks have ended, but their last update
	// isn't acknowledged. Completed tasks are done.
	Queued, Tasks, Terminated, Completed []*Task

	ownSize  int    // the memory that it takes without its tasks
	tokenKey []byte // nil unless it's a custom executor
}

// Message returns the executor's description.
func (e *Executor) Message() *mesos.ExecutorInfo {
	if info, err := decode[mesos.ExecutorInfo]("executor", e.ID, e.Info); err == nil {
		return info
	}
	info := &mesos.ExecutorInfo{
		ExecutorId:  &mesos.ExecutorID{Value: proto.String(e.ID)},
		FrameworkId: &mesos.FrameworkID{Value: proto.String(e.Framework)},
		Resources:   wire.ToMesos(e.Resources, wire.Format{RefinedReservations: true, AllocationInfo: true}),
		Labels:      e.Labels,
	}
	if e.Name != "" {
		info.Name = proto.String(e.Name)
	}
	if e.Source != "" {
		info.Source = proto.String(e.Source) //nolint:staticcheck // deprecated, and still what clients see
	}
	return info
}

// Task is a task as readers see it.
type Task struct {
	ID, Framework string
	// Executor is the id of the executor the task runs in; empty for a command task.
	Executor string
	Name     string
	// Container is the id of its nested container, PARENT.CHILD, and Directory that container's sandbox. Only tasks that the
	// default executor has launched have them.
	Container, Directory string
	// User is the OS user that it runs as, unless Choice leaves that to the image.
	User   string
	Choice runas.Choice
	// Info is an encoded mesos.v1.TaskInfo.
	Info []byte
	// State is the latest state. The master may not know it yet.
	State mesos.TaskState
	// Statuses are encoded mesos.v1.TaskStatus messages, oldest first.
	Statuses [][]byte
	// Resources are what the task holds, allocated to its role.
	Resources resource.Resources
	// StatusUpdateState and StatusUpdateUUID are those of the last update that was sent to the master. The UUID is nil
	// if there was none.
	StatusUpdateState mesos.TaskState
	StatusUpdateUUID  []byte

	size int
}

// TaskInfo decodes Info.
func (t *Task) TaskInfo() (*mesos.TaskInfo, error) {
	return decode[mesos.TaskInfo]("task", t.ID, t.Info)
}

// Message returns the task as operators see it.
func (t *Task) Message() (*mesos.Task, error) {
	info, err := t.TaskInfo()
	if err != nil {
		return nil, err
	}
	m := &mesos.Task{
		Name:        info.Name,
		TaskId:      info.TaskId,
		FrameworkId: &mesos.FrameworkID{Value: proto.String(t.Framework)},
		AgentId:     info.AgentId,
		State:       t.State.Enum(),
		Resources:   info.Resources,
		Labels:      info.Labels,
		Discovery:   info.Discovery,
		Container:   info.Container,
		HealthCheck: info.HealthCheck,
		KillPolicy:  info.KillPolicy,
		Limits:      info.Limits,
		Statuses:    make([]*mesos.TaskStatus, 0, len(t.Statuses)),
	}
	if c := info.GetCommand(); c != nil {
		m.User = c.User
	}
	if t.Executor != "" {
		m.ExecutorId = &mesos.ExecutorID{Value: proto.String(t.Executor)}
	}
	for _, encoded := range t.Statuses {
		s, err := decode[mesos.TaskStatus]("status of task", t.ID, encoded)
		if err != nil {
			return nil, err
		}
		m.Statuses = append(m.Statuses, s)
	}
	if t.StatusUpdateUUID != nil {
		m.StatusUpdateState, m.StatusUpdateUuid = t.StatusUpdateState.Enum(), t.StatusUpdateUUID
	}
	return m, nil
}

// message is a pointer to T that is a protobuf message.
type message[T any] interface {
	*T
	proto.Message
}

func decode[T any, M message[T]](what, id string, encoded []byte) (M, error) {
	m := M(new(T))
	if err := proto.Unmarshal(encoded, m); err != nil {
		return nil, fmt.Errorf("decode %s %q: %w", what, id, err)
	}
	return m, nil
}
