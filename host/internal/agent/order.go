package agent

import (
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// predecessor returns the task that a launch must wait for, or nil. If the executor lacks that task, the result is a dummy failed task.
func (x *arrival) predecessor() *task {
	id := labels(x.infos[0].GetLabels())[jobproto.AfterLabel]
	if id == "" || labels(x.info.GetLabels())[jobproto.OrderedLabel] != "true" {
		return nil
	}
	if t := x.framework.tasks[id]; t != nil && t.executor == x.executor {
		return t
	}
	return &task{state: mesos.TaskState_TASK_ERROR}
}

func (g *group) waits() bool { return g.after != nil && g.after.state != mesos.TaskState_TASK_FINISHED }

// refuseSuccessor ends an executor's next queued task group if that group is waiting for a task that has failed. Ending
// a group makes the agent check the executor again, so the failure cascades to the later groups.
func (a *Agent) refuseSuccessor(e *executor) {
	if len(e.queue) > 0 && e.queue[0].waits() && terminal(e.queue[0].after.state) {
		a.refuseGroup(e.queue[0], agentStatus(mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH,
			"Not started, because the task before it didn't finish"))
	}
}
