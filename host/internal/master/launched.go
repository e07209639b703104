package master

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// killSlack is how long after its grace period a killed task still counts as running.
const killSlack = 30 * time.Second

// Reconciled reports whether the agent is connected, and the master has added all the tasks that the agent reported.
func (a *Agent) Reconciled() bool { return a.ready }

// Joining reports whether the master may not know all of the agent's tasks yet.
func (a *Agent) Joining() bool { return a.joining }

// Entitles reports whether the task gives its agent rights, such as getting identity tokens. The task must be live, and a master must
// have launched it; see proof.go. An agent could falsely claim that a killed task is still running, so the rights end at t.killDue.
func (t *Task) Entitles(now time.Time) bool {
	return isLive(t.State) && isLive(t.UpdateState) && (t.proven || !t.reported) && (t.killDue == 0 || now.Unix() <= t.killDue)
}

func isLive(s mesos.TaskState) bool {
	return !Terminal(s) && s != mesos.TaskState_TASK_UNREACHABLE && s != mesos.TaskState_TASK_UNKNOWN
}

// Entitles reports whether the executor gives its agent rights (see Task.Entitles) even when it has no tasks. Only custom
// executors do, because other executors end with their tasks.
func (e *Executor) Entitles() bool {
	const commandField = 7 // only a custom executor has a command
	return e.isLaunched() && protofield.Find(e.Encoded, commandField) != nil
}

// isLaunched reports whether a master launched the executor. It can tell from the account that the executor is charged
// to: an executor that's known only from an agent's report is charged to that agent.
func (e *Executor) isLaunched() bool { return e.proven || e.account.kind != anAgent }

// graceOf returns the longer of two grace periods: the task's own, and the one in the given kill policy, which may be nil.
func graceOf(t *Task, other *mesos.KillPolicy) time.Duration {
	const policyField = 12
	own := &mesos.KillPolicy{}
	_ = proto.Unmarshal(protofield.Find(t.Encoded, policyField), own) // if neither policy has a grace period, only killSlack applies
	return time.Duration(max(0, own.GetGracePeriod().GetNanoseconds(), other.GetGracePeriod().GetNanoseconds()))
}

// Launched looks up a task that gives its agent rights; see Entitles. If the task ID is empty, it looks up the executor instead, and
// wraps it in a TaskInfo without an ID. It returns the encoded size and a function that decodes the TaskInfo, or nil if nothing is found.
func (s *State) Launched(agent, framework, task, executor string, now time.Time) (size int, decode func() *mesos.TaskInfo) {
	if task != "" {
		t := s.Task(framework, task)
		if t == nil || t.Agent != agent || !t.Entitles(now) {
			return 0, nil
		}
		return len(t.Encoded), t.Info
	}
	e := s.executors.get(executorKey(framework, agent, executor))
	if e == nil || !e.isLaunched() || !e.Entitles() && !s.hasEntitlingTask(agent, framework, now) {
		return 0, nil
	}
	return len(e.Encoded), func() *mesos.TaskInfo {
		info := e.Info()
		return &mesos.TaskInfo{Executor: info, Labels: info.GetLabels(), Resources: info.GetResources()}
	}
}

func (s *State) hasEntitlingTask(agent, framework string, now time.Time) bool {
	for t := range s.Tasks(framework) {
		if t.Agent == agent && t.Entitles(now) {
			return true
		}
	}
	return false
}
