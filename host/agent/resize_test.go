package agent

import (
	"fmt"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/containerizer"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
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
