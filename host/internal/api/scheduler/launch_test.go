package scheduler

import (
	"runtime"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// The estimate of a call's memory includes each task only once. This test measures the heap, so it can't run in parallel.
func TestLaunchesKeepNoCopiesOfTasks(t *testing.T) {
	const groups, limit = 10_000, 256
	task := &mesos.TaskInfo{Resources: []*mesos.Resource{{Name: new("cpus")}, {Name: new("mem")}}}
	accept := &scheduler.Call_Accept{}
	for range groups {
		accept.Operations = append(accept.Operations, &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(),
			LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
				Executor:  &mesos.ExecutorInfo{ExecutorId: &mesos.ExecutorID{Value: new("e")}},
				TaskGroup: &mesos.TaskGroupInfo{Tasks: []*mesos.TaskInfo{task}},
			},
		})
	}
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	all := launches(func(info *mesos.TaskInfo) *auth.Task {
		return &auth.Task{Info: func() *mesos.TaskInfo { return info }}
	}, accept)
	objects := all.objects()
	for _, o := range objects {
		if id, n := o.Field("executor_id").Text(), o.Field("resources").Items().Len(); id != "e" || n != 2 {
			t.Fatalf("policies see the executor %q and %d resources", id, n)
		}
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	if after.HeapAlloc > before.HeapAlloc+2*groups*limit {
		t.Errorf("each object takes %d bytes; the limit is %d", (after.HeapAlloc-before.HeapAlloc)/(2*groups), limit)
	}
	if task.GetExecutor() != nil {
		t.Error("the call's task has changed")
	}
	runtime.KeepAlive([]any{accept, objects, all})
}
