package agent

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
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
