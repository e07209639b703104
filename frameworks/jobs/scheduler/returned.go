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

// The minimum interval between searches for unknown tasks is searchPause, plus searchPausePerAgent for each agent.
const searchPause, searchPausePerAgent = 5 * time.Second, 50 * time.Millisecond

// reconnectTracker decides when to search for unknown tasks by reconciling all tasks again. If the store was restored from a
// backup, an agent may run instances that the store doesn't know. The first reconciliation misses them if the agent connects late.
type reconnectTracker struct {
	// seen has the IDs of the agents that are known to have reregistered. It's nil until the first agent list arrives.
	seen map[string]bool
	// unsearched counts the agents that have reconnected since the last search for unknown tasks. next is when another search may start.
	unsearched int
	next       time.Time
	// closed has the IDs of the agents that were marked Closed in the last agent list. A closed agent takes no new tasks.
	closed map[string]bool
}

// reopened returns the IDs of the agents that were closed in the previous agent list, and are open in this list.
func (r *reconnectTracker) reopened(agents []*fleet.Agent) map[string]bool {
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

// searchDue reports whether to reconcile all tasks now, given the latest agent list.
func (r *reconnectTracker) searchDue(agents []*fleet.Agent, now time.Time) bool {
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

// searchMark, followed by an agent's ID, is the ID of a task that never exists. No job's name begins like this.
const searchMark = "+searched+"

// searcher limits how often session.search asks. The zero value is ready to use.
type searcher struct {
	asked []string
	next  time.Time
}

// search finds the tasks that a restored store doesn't know; see core.Core.Unsearched. It reconciles all tasks, and then
// a searchMark for each agent. The master answers in order, so the answer for a mark follows all of that agent's tasks.
func (s *session) search(state *searcher) {
	agents := s.core.Unsearched()
	if len(agents) == 0 || s.backlog.full() || s.core.Now.Before(state.next) && slices.Equal(agents, state.asked) {
		return
	}
	state.asked, state.next = agents, s.core.Now.Add(searchPause+time.Duration(len(s.core.Fleet.Agents))*searchPausePerAgent)
	marks := make([]step.Task, len(agents))
	for n, agent := range agents {
		marks[n] = step.Task{ID: searchMark + agent, Agent: agent}
	}
	s.framework.Send(reconcile())
	s.askAbout(marks)
}

// askAbout reconciles the tasks of agents that have reconnected. A new master sends no updates for tasks that were lost in a reboot,
// because it doesn't know about them. Without this call, the scheduler could wait half a minute for the periodic reconciliation.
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

// goneFilter delays the TASK_GONE status of an instance that writes to a volume or has at_most_one. After the store is
// restored from a backup, the agent may already be running a replacement that the backup lacks. The delay lets the core
// learn about that replacement, so that the core doesn't start a second one. The zero value is ready to use.
type goneFilter struct {
	// searched has the IDs of agents whose tasks have all been reconciled. The held set has the IDs of tasks whose status is delayed.
	searched, held map[string]bool
}

// holdBack returns nil if a status can go to the core now. Otherwise, it returns reconciliation calls to send instead. The
// master answers the calls in order, so it first reports all the tasks that it knows, and then repeats the delayed status.
func (f *goneFilter) holdBack(status *mesos.TaskStatus, state func() *job.State) (questions []*calls.Call) {
	task, agent := status.GetTaskId().GetValue(), status.GetAgentId().GetValue()
	if status.GetState() != mesos.TaskState_TASK_GONE || status.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION {
		return nil
	}
	if f.held[task] || !isWriter(state(), task) {
		delete(f.held, task)
		return nil
	}
	if f.held == nil {
		f.searched, f.held = map[string]bool{}, map[string]bool{}
	}
	if !f.searched[agent] {
		questions = append(questions, reconcile())
	}
	f.searched[agent], f.held[task] = true, true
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

// reconcile returns a RECONCILE call for the given tasks. Without tasks, the call covers all of the framework's tasks.
func reconcile(tasks ...*calls.Call_Reconcile_Task) *calls.Call {
	return &calls.Call{Type: calls.Call_RECONCILE.Enum(), Reconcile: &calls.Call_Reconcile{Tasks: tasks}}
}
