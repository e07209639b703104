package agent

import (
	"fmt"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// All other events wait while an executor gets its queued tasks, so each task must take the same work however many there are.
func TestLongQueueOfAnExecutor(t *testing.T) { //nolint:paralleltest // it counts allocations
	small := with(func(ti *mesos.TaskInfo) {
		ti.Resources, ti.Resources[0].Scalar.Value = ti.Resources[:1], proto.Float64(0.001)
	})
	allocationsForEach := func(tasks int) int {
		r := newRig(t)
		r.register()
		for i := range tasks {
			r.say(inExecutor(fmt.Sprint(i), i == 0, small, with(inPod)))
		}
		c := r.a.State().Framework("f1").Executor("pod").Container
		r.container(containerizer.Started{ID: c, Pid: 42})
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.step(Resized{Container: c})
		runtime.ReadMemStats(&after)
		if n := len(r.a.containers); n != 1+tasks {
			t.Fatalf("%d containers for %d tasks", n, tasks)
		}
		return int(after.Mallocs-before.Mallocs) / tasks
	}
	if few, many := allocationsForEach(20), allocationsForEach(400); many > 2*few {
		t.Errorf("each of 400 tasks took %d allocations, and each of 20 took %d", many, few)
	}
}

// All other events wait while an executor's tasks end with it, so each must take the same work however many roles are in use.
func TestEndOfAnExecutorAmongManyRoles(t *testing.T) { //nolint:paralleltest // it counts allocations
	const tasks = 200
	inRole := func(role int) taskOption {
		return with(func(ti *mesos.TaskInfo) {
			ti.Resources = wire.ToMesos(parse(t, "cpus:0.001;mem:1").Allocate(fmt.Sprint("r", role)), wire.Format{AllocationInfo: true})
		})
	}
	bytesForEach := func(roles int) int {
		r := newRig(t)
		c := r.runExecutor(inRole(0))
		for i := range tasks {
			r.say(inExecutor(fmt.Sprint(i), false, inRole(0)))
		}
		for i := range roles {
			r.say(runMessage("f1", fmt.Sprint("other", i), inRole(i)))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r.exited(c, 0)
		runtime.ReadMemStats(&after)
		if n := r.a.State().Used.Len(); n != 2*roles {
			t.Fatalf("%d resources are in use for %d roles", n, roles)
		}
		return int(after.TotalAlloc-before.TotalAlloc) / tasks
	}
	if few, many := bytesForEach(1), bytesForEach(200); many > 3*few {
		t.Errorf("each task took %d bytes among 200 roles, and %d with one", many, few)
	}
}
