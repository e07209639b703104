package scheduler

import (
	"fmt"
	"math/bits"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	"github.com/mezzo-cluster/mezzo/host/internal/task/taskinfo"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// launchPart is either a task in an ACCEPT call or that task's executor.
type launchPart struct {
	cache      *launchCache
	info       *mesos.TaskInfo
	group      *mesos.ExecutorInfo // nil unless the task is in a group
	op, index  int                 // the index of the operation in the call, and of the task in the operation
	possible   runas.Trusts
	isExecutor bool
}

// launchParts lists the tasks of an ACCEPT call in order. An executor comes right after its task.
type launchParts []*launchPart

// eachLaunch calls the function for each task that an ACCEPT launches. The group argument is the task group's executor, or nil.
func eachLaunch(accept *scheduler.Call_Accept, do func(op, index int, info *mesos.TaskInfo, group *mesos.ExecutorInfo)) {
	for op, operation := range accept.GetOperations() {
		tasks := operation.GetLaunch().GetTaskInfos()
		group := (*mesos.ExecutorInfo)(nil)
		if operation.GetType() == mesos.Offer_Operation_LAUNCH_GROUP {
			tasks, group = operation.GetLaunchGroup().GetTaskGroup().GetTasks(), operation.GetLaunchGroup().GetExecutor()
		}
		for i, info := range tasks {
			do(op, i, info, group)
		}
	}
}

// trustAll computes master.Call.Trusted for a master without an authorizer. Each task gets all trust levels that are possible for it.
func trustAll(accept *scheduler.Call_Accept) map[*mesos.TaskInfo]runas.Trusts {
	trusted := map[*mesos.TaskInfo]runas.Trusts{}
	eachLaunch(accept, func(_, _ int, info *mesos.TaskInfo, group *mesos.ExecutorInfo) {
		if possible := runas.Possible(inGroup(info, group), ""); possible != runas.OnlyAsUser {
			trusted[info] = possible
		}
	})
	return trusted
}

// launches returns the tasks and executors that an ACCEPT launches. They share a cache, so they aren't safe for concurrent use.
func launches(describe func(*mesos.TaskInfo) *auth.Task, accept *scheduler.Call_Accept) (parts launchParts) {
	cache := &launchCache{describe: describe, accept: accept}
	eachLaunch(accept, func(op, index int, info *mesos.TaskInfo, group *mesos.ExecutorInfo) {
		task := &launchPart{cache: cache, info: info, group: group, op: op, index: index}
		described := task.task()
		task.possible = runas.Possible(described.Info(), described.AgentUser)
		parts = append(parts, task)
		if group == nil && info.GetExecutor() != nil || group != nil && index == 0 {
			executor := *task
			if executor.isExecutor = true; group != nil {
				executor.possible = runas.OnlyAsUser
			}
			parts = append(parts, &executor)
		}
	})
	return parts
}

// objects returns one policy object for each part at each of its possible trust levels.
func (parts launchParts) objects() (objects []auth.Object) {
	for _, p := range parts {
		for trust := range p.possible.All {
			objects = append(objects, &launchObject{p, trust})
		}
	}
	return objects
}

// judge records in the event which tasks are denied, and which trust levels are allowed. It needs one decision per element of objects().
func (parts launchParts) judge(decisions []authorizer.Decision, event *master.Call) {
	event.Trusted = map[*mesos.TaskInfo]runas.Trusts{}
	explained := -1 // the last group whose Denial has a reason
	for _, p := range parts {
		n := bits.OnesCount32(uint32(p.possible))
		allowed, reason := auth.Allowed(p.possible, p.info, decisions[:n])
		decisions = decisions[n:]
		if p.possible != runas.OnlyAsUser {
			if p.isExecutor { // the task runs in its executor, so both need the same trust level
				allowed &= event.Trusted[p.info]
			}
			event.Trusted[p.info] = allowed
		}
		if allowed != 0 {
			continue
		}
		if p.op == explained { // a group fails as a whole, so give a reason only once; quoting the executor for each task wastes memory
			reason = ""
		} else if p.group != nil {
			explained = p.op
		}
		event.Denied = append(event.Denied, master.Denial{Operation: p.op, Task: p.index, Reason: denial(p.refusal(), reason)})
	}
}

func (p *launchPart) refusal() string {
	what, task := "task", p.task()
	if p.isExecutor {
		what = "the executor of task"
	}
	return fmt.Sprintf("Not authorized to launch %s '%.255s' as user '%.64s'", what, task.ID, runas.Task(task.Info(), task.Framework.User, task.AgentUser))
}

// launchCache caches the auth.Task of the most recently used launchPart. Caching all of them could double the call's memory.
type launchCache struct {
	describe func(*mesos.TaskInfo) *auth.Task
	last     *launchPart
	task     *auth.Task
	accept   *scheduler.Call_Accept
	group    taskinfo.Amounts // the total resources of last's task group, or nil
}

func (p *launchPart) task() *auth.Task {
	if p.cache.last != p {
		info := inGroup(p.info, p.group)
		if p.isExecutor {
			info = runas.Judged(info)
		}
		if p.group == nil {
			p.cache.group = nil
		} else if p.cache.last == nil || p.cache.last.op != p.op {
			p.cache.group = taskinfo.AmountsOf(p.group, p.cache.accept.GetOperations()[p.op].GetLaunchGroup().GetTaskGroup().GetTasks()...)
		}
		p.cache.last, p.cache.task = p, p.cache.describe(info)
		p.cache.task.Group = p.cache.group
	}
	return p.cache.task
}

// launchObject is a launchPart at one trust level, as policies see it.
type launchObject struct {
	part  *launchPart
	trust containerizer.Trust
}

func (o *launchObject) task() *auth.Task {
	task := o.part.task()
	task.Trust = o.trust
	return task
}

// Kind returns TaskKind.
func (*launchObject) Kind() authorizer.Kind { return authorizer.TaskKind }

// Field implements authorizer.FieldSource.
func (o *launchObject) Field(name string) authorizer.Value { return o.task().Field(name) }

// Each implements authorizer.FieldSource.
func (o *launchObject) Each(yield func(string, authorizer.Value) bool) { o.task().Each(yield) }

// inGroup returns a shallow copy of info with its task group's executor filled in. If group is nil, it returns info.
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
