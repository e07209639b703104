package agent

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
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
		// Every launch goes through what is in use, so that must not grow with the roles either.
		if used := r.a.State().Used; !used.Equal(parse(t, fmt.Sprintf("cpus:%.3f;mem:%d", float64(roles)/1000, roles))) {
			t.Fatalf("%.100s is in use for %d roles", used, roles)
		}
		return int(after.TotalAlloc-before.TotalAlloc) / tasks
	}
	if few, many := bytesForEach(1), bytesForEach(200); many > 3*few {
		t.Errorf("each task took %d bytes among 200 roles, and %d with one", many, few)
	}
}

// inEng gives a task resources in the role eng.
func inEng(t *testing.T, text string) taskOption {
	t.Helper()
	all := wire.ToMesos(parse(t, text).Allocate("eng"), wire.Format{RefinedReservations: true, AllocationInfo: true})
	return with(func(ti *mesos.TaskInfo) { ti.Resources = all })
}

// withVolume creates a volume, and returns the option that gives it to a task.
func (r *rig) withVolume(t *testing.T) taskOption {
	t.Helper()
	v := r.createVolume(t, nil)
	return with(func(ti *mesos.TaskInfo) { ti.Resources = v })
}

// createVolume creates a volume, and returns it as a task's resources.
func (r *rig) createVolume(t *testing.T, shared *mesos.Resource_SharedInfo) []*mesos.Resource {
	t.Helper()
	r.step(ResourcesChanged{Total: parse(t, "cpus:4;mem:4096;disk:1")})
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Resources: wire.ToMesos(dynamic(t, "disk:1", "eng"), wire.Format{RefinedReservations: true}),
	}})
	v := volumesOf(t, "", 1)
	v[0].Shared = shared
	r.applied(t, &mesos.Offer_Operation{Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: v}})
	v[0].AllocationInfo = &mesos.Resource_AllocationInfo{Role: new("eng")}
	return v
}

// Tasks can give their executor thousands of copies of a shared volume. The launcher and the isolators would handle each one.
func TestExecutorGetsSharedVolumeOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(inEng(t, "cpus:1"))
	v := r.createVolume(t, &mesos.Resource_SharedInfo{})
	often := with(func(ti *mesos.TaskInfo) { ti.Resources = slices.Repeat(v, 100) })
	r.say(inExecutor("t2", false, often))
	r.expectResizing("the first task with the volume", "resize")
	if n := r.a.frameworks["f1"].current["e"].sizing.resources.Shared().Len(); n != 1 {
		t.Errorf("the container gets the volume %d times", n)
	}
	r.step(Resized{Container: c})
	r.say(inExecutor("t3", false, often))
	r.expectResizing("the second one", "")
}

// expectResizing checks which effects about sizes the last step had.
func (r *rig) expectResizing(after, want string) {
	r.t.Helper()
	var got []string
	for _, e := range r.did {
		switch e.(type) {
		case Resize:
			got = append(got, "resize")
		case HurryResize:
			got = append(got, "hurry")
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("after %s: got %q, want %q", after, got, want)
	}
}

// A task that waits for its volume doesn't let its executor keep the resources of an ended task. It still gets its volume.
func TestWaitForVolumeKeepsNoResources(t *testing.T) {
	t.Parallel()
	for _, ended := range []string{"cpus:1", "mem:1024"} {
		r := newRig(t)
		c := r.runExecutor(inEng(t, ended))
		r.say(inExecutor("t2", false, r.withVolume(t)))
		r.expectResizing("the launch", "resize")
		r.report(c, 1, mesos.TaskState_TASK_FINISHED, nil)
		r.expectResizing("the first task's end", "hurry")
		r.step(Resized{Container: c, Hurried: true})
		r.expectResizing("the old size is set", "resize")
		if r.step(Resized{Container: c}); len(r.a.frameworks["f1"].current["e"].queue) > 0 || terminal(r.a.frameworks["f1"].tasks["t2"].state) {
			t.Error("the executor doesn't get the second task")
		}
	}
}

// An executor can also make a Resize wait for a volume that it already has, by keeping its sandbox locked.
func TestWaitForOwnVolumeKeepsNoResources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(inEng(t, "mem:1024"))
	r.say(inExecutor("t2", false, r.withVolume(t)))
	r.step(Resized{Container: c})
	r.say(inExecutor("t3", false, inEng(t, "cpus:1")))
	r.expectResizing("the launch", "resize")
	r.report(c, 1, mesos.TaskState_TASK_FINISHED, nil)
	r.expectResizing("the first task's end", "hurry")
}

// A Resize that fails can still raise the limits. They must fall again when the new task is refused, but other failures get a pause.
func TestRefusedTaskLeavesNoResources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(inEng(t, "cpus:1"))
	r.say(inExecutor("t2", false, inEng(t, "mem:1024")))
	r.step(Resized{Container: c, Err: "the path is blocked"})
	r.expectResizing("the task is refused", "resize")
	r.step(Resized{Container: c, Err: "the path is blocked"})
	r.expectResizing("the second failure", "")
	r.report(c, 1, mesos.TaskState_TASK_FINISHED, nil)
	r.expectResizing("the first task's end", "resize")
}

// Toil's executor has no memory of its own, and gets its next task while the agent tries to shrink it.
func TestTaskArrivesWhileExecutorShrinks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor(inEng(t, "mem:1024"))
	r.report(c, 0, mesos.TaskState_TASK_FINISHED, nil)
	r.say(inExecutor("t2", false, inEng(t, "mem:512")))
	next := r.a.frameworks["f1"].tasks["t2"]
	if r.step(Resized{Container: c, Err: "no", Overdrawn: true}); terminal(next.state) {
		t.Fatalf("the task is %s because of a size that didn't include it", next.state)
	}
	r.expectResizing("the first failure", "resize")
	if r.step(Resized{Container: c, Err: "no", Overdrawn: true}); !terminal(next.state) {
		t.Errorf("the task is %s, but the executor doesn't fit even with its memory", next.state)
	}
}
