package core

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	gpuMachine = "cpus:64;mem:100000;gpus:8;ports:[1000-1100]"
	cpuMachine = "cpus:8;mem:100000;ports:[1000-1100]"
)

// newGPUWorld returns a world with agents that have the given resources.
func newGPUWorld(t *testing.T, resources ...string) *world {
	t.Helper()
	t.Parallel()
	w := newWorld(t, slices.Repeat([]string{"r"}, len(resources))...)
	for n, text := range resources {
		w.machines[n].Total = roomOf(text)
	}
	w.pass(1)
	return w
}

func (w *world) start(name, kind string, count, cpus, gpus int, more string) {
	w.Helper()
	w.submit(`job %q { type = %q; count = %d; task { command = "run"; cpus = %d; gpus = %d } %s }`, name, kind, count, cpus, gpus, more)
	w.pass(2)
}

func (w *world) expectLayout(want ...int) {
	w.Helper()
	if got := w.layout(); !slices.Equal(got, want) {
		w.Fatalf("the agents have %v tasks, want %v", got, want)
	}
}

func TestSmallServicesLeaveWholeMachinesFree(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, gpuMachine, gpuMachine, gpuMachine)
	for n := range 4 {
		w.start(fmt.Sprint("notebook", n), "service", 1, 4, 1, "")
	}
	w.expectLayout(4, 0, 0, 0)
	w.start("train", "batch", 3, 4, 8, "")
	w.expectLayout(4, 1, 1, 1)
}

func TestReplicasAndAffinitiesWinOverPacking(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, gpuMachine, gpuMachine)
	w.start("model", "service", 2, 4, 1, "")
	w.expectLayout(1, 1, 0)
	w.start("near", "batch", 1, 4, 1, `affinity "hostname" { is = "a2" }`)
	w.expectLayout(1, 1, 1)
	w.start("spread", "batch", 3, 4, 1, `spread = ["hostname"]`)
	w.expectLayout(2, 2, 2)
}

func TestTasksWithoutGPUsStayOffMachinesWithGPUs(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, cpuMachine, gpuMachine)
	w.start("sweep", "batch", 3, 2, 0, "")
	w.start("web", "service", 1, 2, 0, "")
	w.expectLayout(0, 4, 0)

	// The job "more" doesn't fit on the CPU-only machine. It goes to a2, whose GPUs are all taken, so it strands no free GPU.
	w.start("train", "batch", 1, 40, 8, `affinity "hostname" { is = "a2" }`)
	w.start("more", "batch", 1, 16, 0, "")
	w.expectLayout(0, 4, 2)
}

func TestReplicasWithoutGPUsShareNoMachineWhileOthersHaveNone(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, cpuMachine)
	w.start("web", "service", 5, 1, 0, "")
	w.expectLayout(1, 4)
}

func TestPackingKeepsRoomForTheUsualSize(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, gpuMachine)
	w.start("four", "batch", 1, 4, 4, `affinity "hostname" { is = "a0" }`)
	w.start("three", "batch", 1, 4, 3, `affinity "hostname" { is = "a1" }`)
	w.restart() // the next leader also knows the usual job sizes
	w.pass(1)
	w.start("one", "batch", 1, 4, 1, "")
	w.expectLayout(1, 2) // "one" avoids a0, where it would leave too few GPUs for another 4-GPU job
}

func TestJobWaitsBrieflyForTheBestAgentsOffer(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, gpuMachine)
	w.start("first", "service", 1, 4, 1, "")
	offer := func(agent int) {
		a := w.list()[agent]
		w.Queue.Offered(fleet.Offer{ID: a.ID, Agent: *a})
		w.step()
	}
	w.submit(`job "second" { task { command = "run"; gpus = 1 } }`)
	offer(1)
	w.expectLayout(1, 0)
	offer(0)
	w.expectLayout(2, 0)

	w.submit(`job "third" { task { command = "run"; gpus = 1 } }`)
	offer(1)
	w.time = w.time.Add(time.Second)
	w.Advance(w.time)
	if w.step(); !w.last.Revive {
		t.Error("the job doesn't ask for the declined offer again")
	}
	offer(1)
	w.expectLayout(2, 1)
}

func TestServiceSaysThatItsGPUFailed(t *testing.T) {
	w := newGPUWorld(t, gpuMachine, gpuMachine)
	w.start("model", "service", 1, 4, 1, "")
	id := w.state.Instances("model")[0].ID
	delete(w.tasks, id)
	w.Update(&mesos.TaskStatus{
		TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_FAILED.Enum(), Message: new(lostGPU),
		Source: mesos.TaskStatus_SOURCE_AGENT.Enum(), Reason: mesos.TaskStatus_REASON_CONTAINER_LIMITATION.Enum(),
	})
	w.pass(3)
	w.expectLayout(0, 1)
	if f := w.state.Job("model").LastFailure; f == nil || f.Message != lostGPU {
		t.Errorf("the last failure is %+v", f)
	}
}

func TestServiceSaysThatTheQuotaIsUsedUp(t *testing.T) {
	w := newGPUWorld(t, gpuMachine)
	w.start("first", "service", 1, 4, 1, "")
	w.Queue.SetLimit(map[string]float64{"gpus": 1}, map[string]float64{"gpus": 0})
	w.SetAgents(w.list())
	w.submit(`job "second" { task { command = "run"; gpus = 1 } }`)
	w.contains(w.state.Job("second").Waiting, "quota limit")
}
