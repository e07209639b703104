package agent

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// launchPod launches the task t1 in a new default executor, and returns their containers.
func (r *rig) launchPod() (executor, task string) {
	r.t.Helper()
	r.register()
	r.say(inExecutor("t1", true, with(inPod)))
	r.expect("append", "launch ", "launch t1")
	s := r.did[len(r.did)-1].(Launch).Spec
	return s.Parent, s.ID
}

// As in Mesos, TASK_STARTING means that the executor runs and is launching the task.
func TestTasksOfGroupsAreStartingDuringTheirLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	executor, task := r.launchPod()
	r.container(containerizer.Started{ID: executor, Pid: 42})
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_STARTING || s.GetContainerStatus().GetContainerId().GetParent().GetValue() != executor {
		t.Fatal(s)
	}
	r.ack("t1")
	r.container(containerizer.Started{ID: task, Pid: 43})
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_RUNNING || s.GetContainerStatus().GetExecutorPid() != 43 {
		t.Error(s)
	}
}

func TestRestartWhileTaskOfGroupIsStarting(t *testing.T) {
	t.Parallel()
	for found, want := range map[containerizer.State][]mesos.TaskState{
		containerizer.Unstarted: {mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_LOST},
		containerizer.Running:   {mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING},
		containerizer.Ended:     {mesos.TaskState_TASK_STARTING, mesos.TaskState_TASK_RUNNING},
	} {
		r := newRig(t)
		executor, task := r.launchPod()
		r.container(containerizer.Started{ID: executor, Pid: 42})
		r.start(containerizer.Recovered{ID: executor, State: containerizer.Running}, containerizer.Recovered{ID: task, State: found})
		var got []mesos.TaskState
		for _, u := range r.a.frameworks["f1"].tasks["t1"].stream.waiting {
			got = append(got, u.state)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", found, got, want)
		}
	}
}

// launchPair launches a group of the tasks a and b in a new default executor, and returns their containers.
func (r *rig) launchPair() (executor, a, b string) {
	r.t.Helper()
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_RunGroup{RunGroup: &linkv1.RunGroup{
		Tasks: []*linkv1.RunTask{inExecutor("a", true, with(inPod)).GetRunTask(), inExecutor("b", true, with(inPod)).GetRunTask()},
	}}})
	f := r.a.frameworks["f1"]
	return f.current["pod"].container.id, f.tasks["a"].own.id, f.tasks["b"].own.id
}

// The containerizer reports the tasks first, unless the executor's container had already failed when they were launched.
func TestAllTasksFailWithTheirExecutorsLaunch(t *testing.T) {
	t.Parallel()
	for _, order := range [][]int{{1, 2, 0}, {1, 0, 2}, {0, 1, 2}} {
		r := newRig(t)
		executor, a, b := r.launchPair()
		events := []containerizer.Failed{{ID: executor, Message: "no address is left"}, {ID: a, Message: "no parent"}, {ID: b, Message: "no parent"}}
		for _, i := range order {
			r.container(events[i])
		}
		for _, id := range []string{"a", "b"} {
			if s := r.lastUpdate(id); s.GetState() != mesos.TaskState_TASK_FAILED || s.GetReason() != mesos.TaskStatus_REASON_CONTAINER_LAUNCH_FAILED ||
				s.GetMessage() != "Failed to launch container: no address is left" {
				t.Errorf("%v: %v", order, s)
			}
		}
		if n := r.a.counts.launchErrors; n != 1 {
			t.Errorf("%v: %d launch errors", order, n)
		}
	}
}

func TestTaskFailsBeforeItsExecutorRuns(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		then func(r *rig, executor string)
		want mesos.TaskState
	}{
		{"started", func(r *rig, executor string) { r.container(containerizer.Started{ID: executor, Pid: 42}) }, mesos.TaskState_TASK_FAILED},
		{"killed", func(r *rig, _ string) { r.killTask("a") }, mesos.TaskState_TASK_KILLED},
	} {
		r := newRig(t)
		executor, a, b := r.launchPair()
		r.container(containerizer.Failed{ID: a, Message: "no such image"})
		c.then(r, executor)
		r.container(containerizer.Failed{ID: b, Reason: containerizer.Destroyed})
		if tasks := r.a.frameworks["f1"].tasks; tasks["a"].state != c.want || tasks["b"].state != mesos.TaskState_TASK_KILLED {
			t.Errorf("%s: a is %v, and b is %v", c.name, tasks["a"].state, tasks["b"].state)
		}
	}
}

func TestKillWhileExecutorsLaunchFails(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	executor, _ := r.launchPod()
	r.killTask("t1")
	r.container(containerizer.Failed{ID: executor, Message: "no address is left"})
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_KILLED || s.GetReason() != mesos.TaskStatus_REASON_TASK_KILLED_DURING_LAUNCH {
		t.Error(s)
	}
}

// What blocks the task's exit may be anywhere in the executor's container.
func TestUnkillableTaskEndsWithItsExecutor(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	executor, a, b := r.launchPair()
	for _, id := range []string{executor, a, b} {
		r.container(containerizer.Started{ID: id, Pid: 42})
	}
	destroyedAfter := func(wait time.Duration) bool {
		r.pass(wait)
		return slices.ContainsFunc(r.log, func(e Effect) bool { d, ok := e.(Destroy); return ok && d.Container == executor })
	}
	if r.killTask("a", 0); destroyedAfter(5 * destroyAfter) {
		t.Fatal("the executor was destroyed while it had a task that nobody had killed")
	}
	if r.exited(b, 0); !destroyedAfter(destroyAfter) {
		t.Error("the executor wasn't destroyed")
	}
}
