package scheduler

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Two searches for unknown tasks are at least searchPause apart, and searchPausePerAgent longer for each agent.
const searchPause, searchPausePerAgent = 5 * time.Second, 50 * time.Millisecond

// returns decides when to reconcile all of the team's tasks again. The reconciliation after subscribing covers only the agents that are
// connected then. After a restore, other agents come back with instances newer than the backup, which nobody would report otherwise.
type returns struct {
	// seen has the IDs of the agents that had come back in an earlier list. It's nil before the first list.
	seen map[string]bool
	// unsearched is how many agents have come back since the last search. next is the earliest time for another search.
	unsearched int
	next       time.Time
	// closed has the IDs of the agents that were closed in the last list.
	closed map[string]bool
}

// reopened takes a list of the agents, and returns the IDs of those that were closed in the last one, and no longer are.
func (r *returns) reopened(agents []*fleet.Agent) map[string]bool {
	reopened, closed := map[string]bool{}, map[string]bool{}
	for _, a := range agents {
		if a.Closed {
			closed[a.ID] = true
		} else if r.closed[a.ID] {
			reopened[a.ID] = true
		}
	}
	r.closed = closed
	return reopened
}

// searchDue takes a list of the agents, and reports whether to ask now.
func (r *returns) searchDue(agents []*fleet.Agent, now time.Time) bool {
	isFirst := r.seen == nil
	if isFirst {
		r.seen = map[string]bool{}
	}
	for _, a := range agents {
		if !a.Reregistered || r.seen[a.ID] {
			continue
		}
		r.seen[a.ID] = true
		if !isFirst {
			r.unsearched++
		}
	}
	if r.unsearched == 0 || now.Before(r.next) {
		return false
	}
	r.unsearched, r.next = 0, now.Add(searchPause+time.Duration(len(agents))*searchPausePerAgent)
	return true
}

// askAbout asks the master about tasks whose agent has come back. A new leader doesn't know which tasks a rebooted machine has lost, so
// it reports nothing by itself, and the next regular question can be half a minute away.
func (s *session) askAbout(tasks []step.Task) {
	const perCall = 1000
	for some := range slices.Chunk(tasks, perCall) {
		var questions []*calls.Call_Reconcile_Task
		for _, t := range some {
			questions = append(questions, &calls.Call_Reconcile_Task{TaskId: &mesos.TaskID{Value: &t.ID}, AgentId: &mesos.AgentID{Value: &t.Agent}})
		}
		s.framework.Send(reconcile(questions...))
	}
}

// vanished delays a status which says that an agent doesn't know a volume's writer. After a restore, that agent may run
// a newer instance that still writes, and the core must learn about it before starting another. An instance with
// at_most_one counts as a writer. The zero value is ready.
type vanished struct {
	// searched has the agents that a search has covered, and held the tasks that have been asked about again, by their IDs.
	searched, held map[string]bool
}

// holdBack returns the calls to send instead of passing a status to the core, or nil. The master answers in order:
// first with all tasks that it knows, and then with this status again.
func (v *vanished) holdBack(status *mesos.TaskStatus, state func() *job.State) (questions []*calls.Call) {
	task, agent := status.GetTaskId().GetValue(), status.GetAgentId().GetValue()
	if status.GetState() != mesos.TaskState_TASK_GONE || status.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION {
		return nil
	}
	if v.held[task] || !isWriter(state(), task) {
		delete(v.held, task)
		return nil
	}
	if v.held == nil {
		v.searched, v.held = map[string]bool{}, map[string]bool{}
	}
	if !v.searched[agent] {
		questions = append(questions, reconcile())
	}
	v.searched[agent], v.held[task] = true, true
	return append(questions, reconcile(&calls.Call_Reconcile_Task{TaskId: status.GetTaskId(), AgentId: status.GetAgentId()}))
}

func isWriter(state *job.State, task string) bool {
	i := state.InstanceOfTask(task)
	if i == nil {
		return false
	}
	j := state.Job(i.Job)
	return j != nil && (j.Spec().AtMostOne || j.TaskOf(i).HasVolume(job.Volume.Exclusive))
}

// reconcile returns the call that asks about some tasks, or about all if there are none.
func reconcile(tasks ...*calls.Call_Reconcile_Task) *calls.Call {
	return &calls.Call{Type: calls.Call_RECONCILE.Enum(), Reconcile: &calls.Call_Reconcile{Tasks: tasks}}
}
