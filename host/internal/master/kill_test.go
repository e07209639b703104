package master

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"google.golang.org/protobuf/proto"
)

func TestKillByOperator(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	info := framework("x")
	info.FailoverTimeout = proto.Float64((24 * time.Hour).Seconds())
	stream, id := r.subscribe(info)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.step(StreamClosed{Framework: id, Stream: stream}) // the framework needn't be connected
	last := ReplyID(1000)
	kill := func(ev KillTask) ReplyCode {
		last++
		ev.Reply = last
		r.step(ev)
		return r.replies[ev.Reply].Code
	}
	policy := &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{Nanoseconds: proto.Int64(5)}}
	if got := kill(KillTask{Framework: id, Task: "t", Principal: "ops", Policy: policy}); got != ReplyOK {
		t.Fatalf("code = %d", got)
	}
	told := r.links[conn][len(r.links[conn])-1].GetKillTask()
	if told.GetTaskId() != "t" || told.GetKilledBy() != "principal 'ops'" || string(told.GetKillPolicy()) != string(encode(policy)) {
		t.Errorf("the agent was sent %v", told)
	}
	if kill(KillTask{Framework: id, Task: "t"}); r.links[conn][len(r.links[conn])-1].GetKillTask().GetKilledBy() != "an operator" {
		t.Error("a KILL by an unknown caller doesn't name an operator")
	}
	for _, ev := range []KillTask{{Framework: id, Task: "other"}, {Framework: "other", Task: "t"}} {
		if got := kill(ev); got != ReplyNotFound {
			t.Errorf("%v: code = %d", ev, got)
		}
	}
	r.step(AgentGone{Conn: conn})
	r.advance(time.Hour)
	if got := kill(KillTask{Framework: id, Task: "t"}); got != ReplyConflict {
		t.Errorf("task on an unreachable agent: code = %d", got)
	}
}

// Tasks whose framework's id turned out to belong to somebody else keep running until an operator kills them.
func TestKillOrphan(t *testing.T) {
	t.Parallel()
	r, conn, agent, _ := stolen(t, 2)
	c := r.connect("instance-h2")
	r.say(c, registering(agentInfo("", "h2"), linkTasks("F1", "", 1), of("web", "F1")))
	before := r.m.State()
	if got := slices.Collect(before.Orphans()); len(got) != 2 || got[1].Agent != agent || got[1].Framework != "F1" || got[1].ID != "t1" {
		t.Fatalf("the orphans are %v, want 2", got)
	}
	r.step(KillTask{Framework: "F1", Task: "t1", Principal: "ops", Reply: 1000})
	told := r.links[conn][len(r.links[conn])-1].GetKillTask()
	if r.replies[1000].Code != ReplyOK || told.GetFrameworkId() != "F1" || told.GetTaskId() != "t1" || told.GetKilledBy() != "principal 'ops'" {
		t.Errorf("got reply %+v, and the agent was told %v", r.replies[1000], told)
	}
	r.step(AgentGone{Conn: conn})
	r.step(KillTask{Framework: "F1", Task: "t1", Reply: 1001})
	if got := r.replies[1001].Code; got != ReplyConflict {
		t.Errorf("on a disconnected agent: got code %d, want %d", got, ReplyConflict)
	}
	r.step(KillTask{Framework: "F1", Task: "nope", Reply: 1002})
	if got := r.replies[1002].Code; got != ReplyNotFound {
		t.Errorf("unknown task: got code %d, want %d", got, ReplyNotFound)
	}
	r.step(MarkAgentGone{Agent: agent, Reply: 1003})
	if now, then := slices.Collect(r.m.State().Orphans()), slices.Collect(before.Orphans()); len(now) != 0 || len(then) != 2 {
		t.Errorf("without the agent, the orphans are %v, and those of the earlier state %v", now, then)
	}
}

// A request was authorized for the thief's framework. By the time it's handled, the id belongs to somebody else.
func TestRequestAboutEarlierOwner(t *testing.T) {
	t.Parallel()
	r, _, _, _ := stolen(t, 1)
	r.say(r.connect("instance-h2"), registering(agentInfo("", "h2"), linkTasks("F1", "", 1), of("web", "F1")))
	owned := slices.Collect(r.m.State().Tasks("F1"))[0]
	r.step(KillTask{Framework: "F1", Task: owned.ID, Owner: "thief", Reply: 1000})
	r.step(Teardown{Framework: "F1", Owner: "thief", Reply: 1001})
	for _, id := range []ReplyID{1000, 1001} {
		if got := r.replies[id]; got.Code != ReplyNotFound {
			t.Errorf("request %d: got %+v", id, got)
		}
	}
}

// A principal's own task has ended while its request waited, and somebody else's orphan has the same ids.
func TestKillDoesNotReachOrphans(t *testing.T) {
	t.Parallel()
	r, _, _, _ := stolen(t, 2)
	r.say(r.connect("instance-h2"), registering(agentInfo("", "h2"), linkTasks("F1", "", 1), of("web", "F1")))
	if r.step(KillTask{Framework: "F1", Task: "t1", Owner: "web", Reply: 1000}); r.replies[1000].Code != ReplyNotFound {
		t.Errorf("got %+v", r.replies[1000])
	}
}

// The agent needs the number to say which task with that ID it doesn't know.
func TestKillNamesItsLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	last := func() *linkv1.ToAgent { return r.links[conn][len(r.links[conn])-1] }
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	want := last().GetRunTask().GetNumber()
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: taskID("t")}})
	if got := last().GetKillTask().GetLaunch(); got != want || want == 0 {
		t.Errorf("the KILL names launch %d, want %d", got, want)
	}
}
