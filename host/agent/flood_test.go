package agent

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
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
