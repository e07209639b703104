package scheduler

import (
	"fmt"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/master"
	"github.com/mezzo-cluster/mezzo/host/runas"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// launches returns an object for each task and executor that an ACCEPT launches, and a Denial to use if it is denied. The objects share a
// cache, so they aren't safe for concurrent use.
func launches(f *master.Framework, launch func(*mesos.TaskInfo) *access.Task, accept *scheduler.Call_Accept) (objects []access.Object, places []master.Denial) {
	cache := &launchCache{describe: launch}
	for op, operation := range accept.GetOperations() {
		tasks := operation.GetLaunch().GetTaskInfos()
		executor := (*mesos.ExecutorInfo)(nil)
		if operation.GetType() == mesos.Offer_Operation_LAUNCH_GROUP {
			tasks = operation.GetLaunchGroup().GetTaskGroup().GetTasks()
			executor = operation.GetLaunchGroup().GetExecutor()
		}
		for i, info := range tasks {
			ask := func(what string, isExecutor bool) {
				object := &launchObject{cache: cache, info: info, group: executor, isExecutor: isExecutor}
				task := object.task()
				objects = append(objects, object)
				places = append(places, master.Denial{Operation: op, Task: i, Reason: fmt.Sprintf(
					"Not authorized to launch %s '%.255s' as user '%.64s'", what, task.ID, runas.Task(task.Info(), f.User, task.AgentUser))})
			}
			ask("task", false)
			if executor == nil && info.GetExecutor() != nil || executor != nil && i == 0 {
				ask("the executor of task", true)
			}
		}
	}
	return objects, places
}

// launchObject is a task, or its executor, as policies see it. Its description is built on demand, because keeping all
// descriptions could double the call's memory.
type launchObject struct {
	cache      *launchCache
	info       *mesos.TaskInfo
	group      *mesos.ExecutorInfo // nil unless the task is in a group
	isExecutor bool
}

// launchCache has the description of the launchObject that was read last.
type launchCache struct {
	describe func(*mesos.TaskInfo) *access.Task
	last     *launchObject
	task     *access.Task
}

func (o *launchObject) task() *access.Task {
	if o.cache.last != o {
		info := inGroup(o.info, o.group)
		if o.isExecutor {
			info = runas.Judged(info)
		}
		o.cache.last, o.cache.task = o, o.cache.describe(info)
	}
	return o.cache.task
}

// Kind returns TaskKind.
func (*launchObject) Kind() authorizer.Kind { return authorizer.TaskKind }

// Field implements authorizer.FieldSource.
func (o *launchObject) Field(name string) authorizer.Value { return o.task().Field(name) }

// Each implements authorizer.FieldSource.
func (o *launchObject) Each(yield func(string, authorizer.Value) bool) { o.task().Each(yield) }

// inGroup returns a task with the executor of its task group. group is nil if there is none. The result shares its parts with info.
func inGroup(info *mesos.TaskInfo, group *mesos.ExecutorInfo) *mesos.TaskInfo {
	if group == nil || info.GetExecutor() != nil {
		return info
	}
	out := &mesos.TaskInfo{Executor: group}
	info.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		out.ProtoReflect().Set(field, value)
		return true
	})
	return out
}
