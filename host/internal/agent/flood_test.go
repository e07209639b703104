package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// crowdedRig returns an agent whose executor e has the task t1, and many others.
func crowdedRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t)
	c := r.runExecutor()
	small := with(func(ti *mesos.TaskInfo) {
		ti.Resources, ti.Resources[0].Scalar.Value = ti.Resources[:1], proto.Float64(0.001)
	})
	for i := 1; i < maxExecutorTasks; i++ {
		r.say(inExecutor(fmt.Sprint(i), false, small))
	}
	r.step(Resized{Container: c})
	r.step(Resized{Container: c})
	return r
}

// A message about one task doesn't cost more if its executor has many. A framework can send thousands per second.
func TestStepIgnoresOtherTasks(t *testing.T) {
	r := crowdedRig(t)
	kill := MasterMessage{Conn: testConn, Msg: &linkv1.ToAgent{
		Epoch: testEpoch, Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1"}},
	}}
	if n := testing.AllocsPerRun(10, func() { r.a.Step(r.now, kill) }); n > maxExecutorTasks/4 {
		t.Errorf("a KILL takes %g allocations", n)
	}
}

func TestRepeatedShutdownIgnoresTasks(t *testing.T) {
	t.Parallel()
	r := crowdedRig(t)
	shutdown := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownExecutor{ShutdownExecutor: &linkv1.ShutdownExecutor{FrameworkId: "f1", ExecutorId: "e"}}}
	r.say(shutdown)
	if r.stepOnce(MasterMessage{Conn: testConn, Msg: shutdown}); r.a.Touched() > 10 {
		t.Errorf("the second SHUTDOWN touched %d objects", r.a.Touched())
	}
}

// Other events don't wait until the agent has forgotten all ended tasks of a removed framework.
func TestTeardownLetsOthersIn(t *testing.T) {
	t.Parallel()
	const tasks = 3 * forgetAtOnce
	r := newRig(t)
	r.register()
	for n := range tasks {
		r.say(runMessage("f1", fmt.Sprint(n), with(func(ti *mesos.TaskInfo) { ti.Command = nil })))
	}
	r.log = nil
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	if r.a.State().Framework("f1") == nil {
		t.Error("all tasks were forgotten before the next event")
	}
	r.pass(5 * time.Second)
	sent := slices.DeleteFunc(r.log, func(e Effect) bool { return statusIn(e) == nil })
	if len(sent) != tasks || len(r.a.frameworks)+len(r.a.quota.used) > 0 {
		t.Errorf("%d of %d ends were sent again; left: the frameworks %v and the memory %v", len(sent), tasks, r.a.frameworks, r.a.quota.used)
	}
}

// An event that waits behind unfinished work isn't done. Otherwise, a tenant who keeps the agent busy could fill that queue.
func TestBehind(t *testing.T) {
	t.Parallel()
	r := crowdedRig(t)
	subscribe := ExecutorCall{
		ID: 2, Container: r.a.State().Framework("f1").Executor("e").Container, Call: &executorv1.Call{Type: executorv1.Call_SUBSCRIBE.Enum()},
	}
	r.stepOnce(subscribe)
	subscribe.ID = 3
	r.stepOnce(subscribe)
	for steps := uint64(2); r.a.Unfinished(); steps++ {
		want := steps
		if slices.Contains(r.log, Effect(CloseExecutor{Stream: 2})) { // it has begun the second
			want--
		}
		if got := r.a.Behind(); got != want {
			t.Fatalf("after %d steps, it's %d behind, want %d", steps, got, want)
		}
		r.stepOnce(TimerFired{ID: TimerID{Kind: TimerWork}})
	}
	if got := r.a.Behind(); got != 0 {
		t.Errorf("it's still %d behind", got)
	}
}

// A message that waits for an operation isn't done either. Otherwise, all of a tenant's launches would get ahead of others while the disk is busy.
func TestBehindAnOperation(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(reserveMessage(t, "op-1", "op", dynamic(t, "cpus:1", "eng"), 1))
	id, _ := saving(t, r.did)
	r.say(runMessage("f1", "t1"))
	r.say(runMessage("f1", "t2"))
	if got := r.a.Behind(); got != 2 {
		t.Errorf("with two launches waiting, it's %d behind", got)
	}
	if r.step(Synced{ID: id}); r.a.Behind() != 0 {
		t.Errorf("it's still %d behind", r.a.Behind())
	}
}

// A tenant can't release hundreds of updates with many labels at once. Others' updates would wait until the master has handled them all.
func TestUpdatesWithManyPartsArePaced(t *testing.T) {
	t.Parallel()
	const tasks, few, many = 100, 10, 900
	r := crowdedRig(t)
	c := r.a.State().Framework("f1").Executor("e").Container
	reportAll := func(round, labels int) {
		for n := range tasks {
			s := &mesos.TaskStatus{
				TaskId: &mesos.TaskID{Value: new(fmt.Sprint(n + 1))}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: fmt.Appendf(nil, "%016d", round),
				Labels: &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, labels)},
			}
			r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: s}}})
		}
	}
	acknowledgeAll := func(round int) {
		for n := range tasks {
			ack := &linkv1.Acknowledge{FrameworkId: "f1", TaskId: fmt.Sprint(n + 1), Uuid: fmt.Appendf(nil, "%016d", round)}
			r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: ack}})
		}
	}
	check := func(what string, paced bool, release func()) {
		sent := func() int {
			return len(slices.DeleteFunc(slices.Clone(r.log), func(e Effect) bool { return statusIn(e) == nil }))
		}
		r.log = nil
		release()
		atOnce := sent()
		if r.pass(5 * time.Second); sent() != tasks || paced && atOnce > tasks/10 || !paced && atOnce < tasks {
			t.Errorf("%s: %d of %d were sent at once, and %d in all", what, atOnce, tasks, sent())
		}
	}
	check("ordinary updates", false, func() { reportAll(1, few) })
	reportAll(2, many)
	check("updates that waited", true, func() { acknowledgeAll(1) })
	acknowledgeAll(2)
	check("new updates", true, func() { reportAll(3, many) })
}

// A TEARDOWN releases the last updates of all tasks, so those with many labels must lose them.
func TestTeardownShortensUpdates(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.runExecutor()
	r.report(c, 0, mesos.TaskState_TASK_RUNNING, nil)
	r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{
		Status: &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: new("t1")}, State: mesos.TaskState_TASK_FAILED.Enum(), Message: new("why"), Uuid: fmt.Appendf(nil, "%016d", 1),
			Labels: &mesos.Labels{Labels: slices.Repeat([]*mesos.Label{{Key: new("")}}, 900)},
		},
	}}})
	r.log = nil
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	sent := slices.DeleteFunc(r.log, func(e Effect) bool { return statusIn(e) == nil })
	if len(sent) != 1 {
		t.Fatalf("%d updates were sent", len(sent))
	}
	if s := statusIn(sent[0]); s.GetState() != mesos.TaskState_TASK_FAILED || s.GetMessage() != "why" || s.Labels != nil {
		t.Errorf("got %s, %q and %d labels", s.GetState(), s.GetMessage(), len(s.GetLabels().GetLabels()))
	}
}
