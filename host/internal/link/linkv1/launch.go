package linkv1

import (
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Shrunk returns what an agent keeps of a task that it has no room for.
func Shrunk(t *mesos.TaskInfo) *mesos.TaskInfo {
	return &mesos.TaskInfo{Name: new(t.GetTaskId().GetValue()), TaskId: t.GetTaskId(), AgentId: t.GetAgentId()}
}

// FirstLaunch returns the first task that a message launches, or nil. Only that one has the framework's description.
func (x *ToAgent) FirstLaunch() *RunTask {
	if group := x.GetRunGroup().GetTasks(); len(group) > 0 {
		return group[0]
	}
	return x.GetRunTask()
}

// Launches returns the IDs of the tasks that a message launches, if any, and those of their framework and executor. Command tasks
// have no executor.
func (x *ToAgent) Launches() (framework, executor string, tasks []string) {
	runs := x.GetRunGroup().GetTasks()
	if one := x.GetRunTask(); one != nil {
		runs = []*RunTask{one}
	}
	if len(runs) == 0 {
		return "", "", nil
	}
	const frameworkID, taskID, taskExecutor, executorID, value = 3, 2, 5, 1, 1 // the numbers of Mesos's fields
	for _, run := range runs {
		tasks = append(tasks, peek(run.GetTaskInfo(), taskID, value))
	}
	return peek(runs[0].GetFrameworkInfo(), frameworkID, value), peek(runs[0].GetTaskInfo(), taskExecutor, executorID, value), tasks
}

// peek returns a text in an encoded message, or "". Decoding a whole task could hold up the master's loop.
func peek(data []byte, path ...protofield.Number) string {
	return string(protofield.Find(data, path...))
}
