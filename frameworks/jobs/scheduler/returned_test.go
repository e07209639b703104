package scheduler

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	calls "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestSearchesForTasksOfReturningAgents(t *testing.T) {
	t.Parallel()
	back := func(id string) *fleet.Agent { return &fleet.Agent{ID: id, Reregistered: true} }
	var r reconnectTracker
	for _, step := range []struct {
		what   string
		second int64
		agents []*fleet.Agent
		want   bool
	}{
		{"the first list", 0, []*fleet.Agent{back("a"), {ID: "b"}}, false},
		{"a new agent", 1, []*fleet.Agent{back("a"), {ID: "b"}, {ID: "new"}}, false},
		{"an agent comes back", 2, []*fleet.Agent{back("a"), back("b")}, true},
		{"another one soon after", 3, []*fleet.Agent{back("b"), back("c")}, false},
		{"the pause is over", 20, []*fleet.Agent{back("b"), back("c")}, true},
		{"a known one comes back", 40, []*fleet.Agent{back("a"), back("b"), back("c")}, false},
	} {
		if got := r.searchDue(step.agents, time.Unix(step.second, 0)); got != step.want {
			t.Errorf("%s: a search is due: %v, want %v", step.what, got, step.want)
		}
	}
}

// If an instance writes to a volume, the scheduler must reconcile all tasks before it reports the instance to the core as gone.
func TestSearchesBeforeReplacingAWriter(t *testing.T) {
	t.Parallel()
	with := func(name string, volumes ...job.Volume) *job.Job {
		return &job.Job{Name: name, Versions: []*job.Version{{Number: 1, Spec: job.Spec{Name: name, Task: job.Task{Volumes: volumes}}}}}
	}
	state := job.NewState().Apply(job.Change{
		Jobs:      []*job.Job{with("db", job.Volume{Name: "data", Path: "data"}), with("web")},
		Instances: []*job.Instance{{ID: "db.abcdefgh-1", Job: "db", Phase: job.Running}, {ID: "web.abcdefgh-2", Job: "web", Phase: job.Running}},
	})
	var v goneFilter
	gone := func(task string) []*calls.Call {
		return v.holdBack(&mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &task}, AgentId: &mesos.AgentID{Value: new("a")},
			State: mesos.TaskState_TASK_GONE.Enum(), Reason: mesos.TaskStatus_REASON_RECONCILIATION.Enum(),
		}, func() *job.State { return state })
	}
	if got := gone("web.abcdefgh-2"); got != nil {
		t.Errorf("an instance without a volume causes %v", got)
	}
	if got := gone("db.abcdefgh-1"); len(got) != 2 || len(got[0].GetReconcile().GetTasks()) != 0 || len(got[1].GetReconcile().GetTasks()) != 1 {
		t.Errorf("a writer causes %v, want a question about all tasks, and then one about itself", got)
	}
	if got := gone("db.abcdefgh-1"); got != nil {
		t.Errorf("the second answer causes %v", got)
	}
}

func TestAgentIsReopenedOnce(t *testing.T) {
	t.Parallel()
	var r reconnectTracker
	for n, step := range []struct{ closed, want bool }{{false, false}, {true, false}, {false, true}, {false, false}} {
		if got := r.reopened([]*fleet.Agent{{ID: "a", Closed: step.closed}})["a"]; got != step.want {
			t.Errorf("list %d: reopened = %t, want %t", n, got, step.want)
		}
	}
}
