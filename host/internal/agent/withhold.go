package agent

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An executor can't give back the GPUs and mapped ports that it got from a task. When that task ends, the agent shuts the executor down; see
// lacksGPUsOrPorts. Until the executor is gone, the master must not hear of the task's end. It would offer the resources, and the executor
// would get the traffic of the port's next owner, or make the GPU's next task fail.

// mustWithhold reports whether an ended task's executor still holds the task's GPUs or ports. If so, the agent holds back the task's
// updates. It also keeps counting the task's resources as used, because the master may not know about the task: registrations leave out
// frameworks that are shutting down.
func (t *task) mustWithhold() bool {
	e := t.executor
	if e.described == nil || e.container == nil || e.container.phase == phaseAuthorizing || e.container.phase == phaseOver {
		return false
	}
	for r := range t.facts.resources.All() {
		if r.Name == "gpus" && e.resources.Amount("gpus")+e.ofTasks().Amount("gpus") < e.gpus || r.Name == "ports" && r.Ranges.Overlaps(e.mapped) {
			return true
		}
	}
	return false
}

// withheldTasks returns the tasks whose updates wait for the end of the executor.
func (e *executor) withheldTasks() []*task {
	return slices.DeleteFunc(slices.Clone(e.tasks), func(t *task) bool { return !t.withheld })
}

// sendWithheld sends the updates that have waited for the end of an executor.
func (a *Agent) sendWithheld(e *executor) {
	loop.Each(a.budget, e.withheldTasks(), func(t *task) {
		a.release(t.facts.resources, &t.withheld)
		if a.sendNew(t); e.framework.terminating {
			a.forget(t)
		}
	})
}

// reportable returns the task's state and statuses, leaving out an end that is being withheld.
func (t *task) reportable() (mesos.TaskState, [][]byte) {
	all := t.stream.statuses
	switch {
	case !t.withheld:
		return t.state, all
	case len(all) < 2:
		return mesos.TaskState_TASK_STAGING, nil
	}
	before, _ := decode[mesos.TaskStatus]("status of task", t.id, all[len(all)-2]) // the agent has encoded it
	return before.GetState(), all[:len(all)-1]
}
