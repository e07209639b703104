package agent

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

func TestUpdateIsRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1")
	r.container(containerizer.Started{ID: c, Pid: 42})
	first := r.lastUpdate("t1").GetUuid()
	for _, wait := range []string{"20s", "40s", "1m20s", "2m40s", "5m20s", "10m0s", "10m0s"} {
		due := r.a.timers[TimerID{Kind: TimerUpdate, Key: "f1/t1"}]
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}})
		r.now = r.now.Add(due - r.now.Mono)
		r.step(TimerFired{ID: TimerID{Kind: TimerUpdate, Key: "f1/t1"}})
		r.expect("update t1 TASK_STARTING", "timer update "+wait)
		if !bytes.Equal(r.lastUpdate("t1").GetUuid(), first) {
			t.Fatal("the repeated update has another UUID")
		}
	}
}

// The link holds back repeats until the master has time for them.
func TestRepeatsAreMarked(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.container(containerizer.Started{ID: r.launch("t1"), Pid: 42})
	r.pass(minResend)
	r.say(updateFramework("f1", true))
	var repeats []bool
	for _, e := range r.log {
		if statusIn(e) != nil {
			repeats = append(repeats, e.(SendMaster).Msg.GetUpdate().GetRepeat())
		}
	}
	if want := []bool{false, true, true}; !slices.Equal(repeats, want) {
		t.Errorf("the updates are marked %v, want %v", repeats, want)
	}
}

func TestOldUpdatesCarryTheLatestState(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1")
	r.container(containerizer.Started{ID: c, Pid: 42})
	r.exited(c, 0)
	r.expect("append", "cancel cleanup", "destroy")
	r.pass(10 * time.Second)
	u := r.did[0].(SendMaster).Msg.GetUpdate()
	if s := statusIn(r.did[0]); s.GetState() != mesos.TaskState_TASK_STARTING || u.LatestState != int32(mesos.TaskState_TASK_FINISHED) {
		t.Errorf("update %v, latest state %d", s.GetState(), u.LatestState)
	}
	if !r.a.used.IsEmpty() {
		t.Errorf("the ended task still holds %v", r.a.used)
	}
	r.ack("t1")
	r.ack("t1")
	r.expect("append", "cancel update", "update t1 TASK_FINISHED", "timer update 10s")
}

func TestWrongAcknowledgement(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1")
	r.container(containerizer.Started{ID: c, Pid: 42})
	u := r.lastUpdate("t1").GetUuid()
	acknowledge := func(task string, uuid []byte) {
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: &linkv1.Acknowledge{FrameworkId: "f1", TaskId: task, Uuid: uuid}}})
	}
	acknowledge("t1", make([]byte, 16))
	r.expect()
	acknowledge("nope", u)
	r.expect()
	acknowledge("t1", u)
	r.expect("append", "cancel update", "update t1 TASK_RUNNING", "timer update 10s")
	acknowledge("t1", u)
	r.expect()
}

func TestUpdatesWaitForTheMaster(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	c := r.launch("t1")
	r.step(MasterGone{Conn: testConn})
	r.container(containerizer.Started{ID: c, Pid: 42})
	r.expect("append")
	r.register()
	r.expect("timer ping 1m15s", "update t1 TASK_STARTING", "timer update 10s")
}

// When a framework subscribes again, the agent sends the oldest unacknowledged update of each task at once, and starts
// over with the shortest wait. A changed description alone doesn't cause that.
func TestUpdatesAreSentAgainAfterSubscribe(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	for _, id := range []string{"t2", "t1"} {
		c := r.launch(id)
		r.container(containerizer.Started{ID: c, Pid: 42})
	}
	r.run("done")
	first := r.lastUpdate("t1").GetUuid()
	r.pass(35 * time.Second) // so that the next repeat is 40 s away
	renamed := updateFramework("f1", false)
	renamed.GetUpdateFramework().FrameworkInfo = runMessage("f1", "t1", func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) {
		fi.Name = new("renamed")
	}).GetRunTask().GetFrameworkInfo()
	r.say(renamed)
	r.expect("append")
	r.say(updateFramework("other", true))
	r.expect()
	r.say(updateFramework("f1", true))
	r.expect("append", "update t1 TASK_STARTING", "timer update 10s", "update t2 TASK_STARTING", "timer update 10s")
	if !bytes.Equal(r.lastUpdate("t1").GetUuid(), first) {
		t.Error("the repeated update has another UUID")
	}
	r.ack("t1")
	r.expect("append", "cancel update", "update t1 TASK_RUNNING", "timer update 10s")
}

// No matter how often a framework subscribes, its updates are resent at most once per second. Its latest stream still gets them.
func TestManySubscriptions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.container(containerizer.Started{ID: r.launch("t1"), Pid: 42})
	r.log = nil
	for range 100 {
		r.say(updateFramework("f1", true))
	}
	atOnce := len(updates(r.log, "t1"))
	r.pass(5 * time.Second)
	if all := len(updates(r.log, "t1")); atOnce != 1 || all != 2 {
		t.Errorf("the update was repeated %d times at once, and %d times in all", atOnce, all)
	}
}

func updateFramework(id string, subscribed bool) *linkv1.ToAgent {
	info := &mesos.FrameworkInfo{
		Id: &mesos.FrameworkID{Value: proto.String(id)}, Name: proto.String("f"), User: proto.String("nobody"),
		Checkpoint: proto.Bool(true),
	}
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{
		FrameworkInfo: encode(info), Subscribed: subscribed,
	}}}
}

// An error may quote any field of the task, and the status must still fit into a message to the master.
func TestLongStatusMessageIsCut(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	long := strings.Repeat("é", 4<<20)
	u := r.a.newUpdate("t1", "t1", [16]byte{}, &mesos.TaskStatus{State: mesos.TaskState_TASK_FAILED.Enum(), Message: &long})
	status := &mesos.TaskStatus{}
	if err := proto.Unmarshal(u.status, status); err != nil || len(u.status) > 2*maxStatusMessage || !strings.HasPrefix(status.GetMessage(), "éé") {
		t.Errorf("the status has %d bytes, %v", len(u.status), err)
	}
}

// Masters refuse text that isn't UTF-8, and then the task would never end. An error may quote the name of a file.
func TestStatusMessageIsUTF8(t *testing.T) {
	t.Parallel()
	u := newRig(t).a.newUpdate("t1", "t1", [16]byte{}, &mesos.TaskStatus{State: mesos.TaskState_TASK_FAILED.Enum(), Message: proto.String("open a\xff: no such file")})
	status := &mesos.TaskStatus{}
	if err := proto.Unmarshal(u.status, status); err != nil || status.GetMessage() != "open a\uFFFD: no such file" {
		t.Errorf("the message is %q, %v", status.GetMessage(), err)
	}
}

// When a framework subscribes again, its updates are resent in batches, but still before their normal retries are due.
func TestRepeatsComeInPortions(t *testing.T) {
	t.Parallel()
	const tasks = 1500
	r := newRig(t)
	r.register()
	for n := range tasks {
		r.say(runMessage("f1", fmt.Sprint(n), with(func(ti *mesos.TaskInfo) { ti.Command = nil })))
	}
	sent := func() int {
		return len(slices.DeleteFunc(slices.Clone(r.log), func(e Effect) bool { return statusIn(e) == nil }))
	}
	r.log = nil
	r.say(updateFramework("f1", true))
	atOnce := sent()
	if r.pass(minResend / 2); atOnce == 0 || atOnce > tasks/2 || sent() != tasks {
		t.Errorf("of %d updates, %d were repeated at once, and %d in all", tasks, atOnce, sent())
	}
	r.register() // all updates are sent, so all timers fire together
	r.log = nil
	r.pass(minResend)
	atOnce = sent()
	if r.pass(minResend / 2); atOnce == 0 || atOnce > tasks/2 || sent() != tasks {
		t.Errorf("of %d timers, %d repeated their updates at once, and %d in all", tasks, atOnce, sent())
	}
}

// Updates say whose task they're about, because the master may have given the framework's ID to another principal.
func TestUpdatesNameTheirPrincipal(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	by := func(principal string) taskOption {
		return func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) { fi.Principal = &principal }
	}
	c := r.run("t1", by("shop"))
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}})
	r.say(runMessage("f1", "t2", by("mallory")))
	r.exited(c, 0)
	for _, e := range r.log {
		if s := statusIn(e); s != nil {
			task, got := s.GetTaskId().GetValue(), string(e.(SendMaster).Msg.GetUpdate().GetPrincipal())
			if (got == "shop") != (task == "t1") {
				t.Errorf("%s of %s has the principal %q", s.GetState(), task, got)
			}
		}
	}
}

// Updates that a timer resends stay within their principal's rate in every round, and don't delay another principal's resent updates.
func TestTimedRepeatsArePaced(t *testing.T) {
	t.Parallel()
	const tasks, size = 100, 8 << 10
	r := newRig(t)
	c := r.runExecutor()
	for n := range tasks {
		id := fmt.Sprint("m", n)
		r.say(inExecutor(id, false, with(func(ti *mesos.TaskInfo) {
			ti.Resources, ti.Resources[0].Scalar.Value = ti.Resources[:1], new(0.001)
		})))
		r.step(Resized{Container: c})
		status := &mesos.TaskStatus{
			TaskId: &mesos.TaskID{Value: &id}, State: mesos.TaskState_TASK_RUNNING.Enum(), Uuid: fmt.Appendf(nil, "%016d", n), Data: make([]byte, size),
		}
		r.step(ExecutorCall{ID: 2, Container: c, Call: &executorv1.Call{Type: executorv1.Call_UPDATE.Enum(), Update: &executorv1.Call_Update{Status: status}}})
	}
	r.say(runMessage("f2", "other", func(fi *mesos.FrameworkInfo, ti *mesos.TaskInfo) { fi.Principal, ti.Command = new("shop"), nil }))
	r.pass(minResend - repeatPortion)
	total := 0
	for i := range 4 * minResend / repeatPortion {
		r.log = nil
		r.pass(repeatPortion)
		others := len(updates(r.log, "other"))
		if i == 0 && others != 1 {
			t.Error("the other principal's repeat is late")
		}
		sent := len(slices.DeleteFunc(r.log, func(e Effect) bool { return statusIn(e) == nil })) - others
		if total += sent; sent > 1+int(repeatPortion/repeatPerByte)/size {
			t.Fatalf("%d updates were repeated at once", sent)
		}
	}
	if total != 2*tasks {
		t.Errorf("in two rounds, %d updates were repeated %d times", tasks, total)
	}
}
