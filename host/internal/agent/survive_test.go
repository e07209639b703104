package agent

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestOnlyAKilledSurvivorEndsForMemory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		waitStatus      int
		stopped, memory bool
		state           mesos.TaskState
	}{
		"finished":          {waitStatus: 0, state: mesos.TaskState_TASK_FINISHED},
		"failed":            {waitStatus: 1 << 8, state: mesos.TaskState_TASK_FAILED},
		"killed on request": {waitStatus: 9, stopped: true, state: mesos.TaskState_TASK_KILLED},
		"killed":            {waitStatus: 9, memory: true, state: mesos.TaskState_TASK_FAILED},
		"killed in a shell": {waitStatus: 137 << 8, memory: true, state: mesos.TaskState_TASK_FAILED},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.register()
			id := r.run("t1", withLabel(jobproto.SurviveOOMLabel, "true"))
			if c.stopped {
				r.killTask("t1")
			}
			r.container(containerizer.Limited{ID: id, Limitation: containerizer.Limitation{Resource: "mem", Amount: 32_000}})
			r.exited(id, c.waitStatus)
			got := r.lastUpdate("t1")
			if got.GetState() != c.state || (got.GetReason() == mesos.TaskStatus_REASON_CONTAINER_LIMITATION_MEMORY) != c.memory {
				t.Errorf("last update %v", got)
			}
		})
	}
}
