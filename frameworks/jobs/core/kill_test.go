package core

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestEventsSayWhyAnInstanceWasKilled(t *testing.T) {
	t.Parallel()
	status := func(state mesos.TaskState, reason mesos.TaskStatus_Reason, healthy *bool) func(*world, string) {
		return func(w *world, id string) {
			delete(w.tasks, id)
			w.Update(&mesos.TaskStatus{TaskId: &mesos.TaskID{Value: &id}, State: &state, Reason: &reason, Healthy: healthy})
		}
	}
	const failed, killed, other = mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_KILLED, mesos.TaskStatus_REASON_EXECUTOR_TERMINATED
	for name, c := range map[string]struct {
		end  func(w *world, id string)
		want job.KillReason
	}{
		"an exit":               {status(failed, other, nil), ""},
		"mezzo kill":            {status(killed, other, new(true)), ""},
		"memory":                {status(failed, mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY, nil), job.OutOfMemory},
		"disk":                  {status(failed, mesos.TaskStatus_REASON_CONTAINER_LIMITATION_DISK, nil), job.OutOfDisk},
		"taken back":            {status(mesos.TaskState_TASK_GONE, mesos.TaskStatus_REASON_CONTAINER_PREEMPTED, nil), job.Preempted},
		"the agent's check":     {status(killed, other, new(false)), job.Unhealthy},
		"the scheduler's check": {func(w *world, id string) { w.Probed(id, job.Healthy, "status 500", true) }, job.Unhealthy},
		"timeout":               {func(*world, string) {}, job.TimedOut},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "rack")
			w.submit(`job "a" { type = "batch"; task { command = "x" } restart { timeout = "20s" } }`)
			w.pass(5)
			var ended []job.KillReason
			w.always = func() {
				for _, ev := range w.last.Events {
					if ev.Instance != nil && !ev.Instance.Phase.Active() {
						ended = append(ended, ev.Instance.Killed)
					}
				}
			}
			c.end(w, w.state.Instances("a")[0].ID)
			w.pass(30)
			if len(ended) == 0 || ended[0] != c.want {
				t.Errorf("the instances have ended for %q, want %q first", ended, c.want)
			}
		})
	}
}
