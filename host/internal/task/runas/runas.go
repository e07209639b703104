// Package runas decides which OS user runs a task. Masters use it to authorize tasks and agents to run them, so
// that both always mean the same user. It imports only the wire types and the containerizer's interface.
package runas

import (
	"cmp"
	"slices"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Root runs the tasks of frameworks that name no user. Agents that can switch users run as root.
const Root = "root"

// Framework returns the user that runs a framework's tasks unless they name another one.
func Framework(user string) string {
	if user == "" {
		return Root
	}
	return user
}

// Task returns the user that runs a task: the user of its command, executor or framework, in that order. If
// agent isn't empty, it is the user that runs all tasks on that agent, and overrides them all.
func Task(info *mesos.TaskInfo, framework, agent string) string {
	return cmp.Or(agent, Named(info), Framework(framework))
}

// Executor describes the container of a task's executor as a task, so that it's authorized and launched like one. It has the
// labels of both. The default executor has no command, so it runs as the task's user. If that is a user of the task's image, it runs
// as the framework's.
func Executor(task *mesos.TaskInfo) *mesos.TaskInfo {
	e := task.GetExecutor()
	out := &mesos.TaskInfo{
		Name: task.Name, TaskId: task.GetTaskId(), AgentId: task.GetAgentId(),
		Command: e.GetCommand(), Container: e.GetContainer(), Resources: slices.Concat(e.GetResources(), task.GetResources()),
		Labels:   &mesos.Labels{Labels: slices.Concat(task.GetLabels().GetLabels(), e.GetLabels().GetLabels())},
		Executor: &mesos.ExecutorInfo{ExecutorId: e.GetExecutorId()},
	}
	if e.GetType() == mesos.ExecutorInfo_DEFAULT {
		out.Command = &mesos.CommandInfo{}
		if Possible(task, "") == OnlyAsUser {
			out.Command.User = new(task.GetCommand().GetUser())
		}
	}
	return out
}

// Judged returns what policies decide about for a task's executor. That's the result of Executor. But the default executor runs
// nothing itself and can't have an image, so a rule such as "every task needs an image" sees the task's.
func Judged(task *mesos.TaskInfo) *mesos.TaskInfo {
	out := Executor(task)
	out.Executor.Container = out.GetContainer()
	if task.GetExecutor().GetType() == mesos.ExecutorInfo_DEFAULT {
		out.Executor.Container = &mesos.ContainerInfo{
			Type: mesos.ContainerInfo_MESOS.Enum(), Mesos: task.GetContainer().GetMesos(), NetworkInfos: out.GetContainer().GetNetworkInfos(),
		}
	}
	return out
}
