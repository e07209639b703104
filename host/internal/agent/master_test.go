package agent

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestRegistration(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.connect()
	if got := describeAll(r.did); len(got) != 3 || got[0] != "append" || got[1] != "timer ping 1m15s" || got[2] != "register tasks=0 last=true" {
		t.Fatalf("effects %v", got)
	}
	info := &mesos.AgentInfo{}
	m := r.did[len(r.did)-1].(SendMaster).Msg.GetRegister()
	if err := proto.Unmarshal(m.AgentInfo, info); err != nil || info.Id != nil || info.GetHostname() != "host" {
		t.Errorf("agent info %v, error %v", info, err)
	}
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: testAgent}}})
	r.expect("timer ping 1m15s", "sync agent.SaveAgent")
	r.say(runMessage("f1", "t1"))
	r.expect() // the task waits until the id is on disk
	r.step(Synced{ID: 1})
	r.expect("append", "launch t1")
	if s := r.a.State(); s.AgentID != testAgent || s.Info.GetId().GetValue() != testAgent || !s.Registered || !s.WithoutMaster.IsZero() || s.Epoch != testEpoch {
		t.Errorf("state %+v", s)
	}
}

func TestRefusedRegistrationIsRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.connect()
	var times []time.Duration
	start := r.now.Mono
	for range 8 {
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Refused{Refused: &linkv1.Refused{Reason: "wait"}}})
		due := r.a.timers[TimerID{Kind: TimerRegister}]
		r.now = r.now.Add(due - r.now.Mono)
		r.step(TimerFired{ID: TimerID{Kind: TimerRegister}})
		if got := describeAll(r.did); len(got) != 1 || !strings.HasPrefix(got[0], "register") {
			t.Fatalf("effects %v", got)
		}
		times = append(times, r.now.Mono-start)
	}
	if !slices.IsSorted(times) || times[0] < time.Second/2 || times[0] > time.Second || times[7] > 4*time.Minute {
		t.Errorf("registered at %v", times)
	}
}

func TestPing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	for n := range uint64(4) {
		r.pass(time.Minute)
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{Number: n}}})
		r.expect(fmt.Sprintf("pong %d", n), "timer ping 1m15s")
	}
	r.pass(75 * time.Second)
	r.expect("reconnect c1")
	if r.a.task("f1", "t1").container().phase != phaseRunning || r.a.State().Registered || r.a.State().WithoutMaster.IsZero() {
		t.Error("a silent master must cause a reconnect and nothing else")
	}
	r.step(MasterGone{Conn: testConn})
	r.expect()
}

// Even if the master allows only one missed ping, a ping can be a little late.
func TestLatePing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.connect()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{
		AgentId: testAgent, PingIntervalNanoseconds: int64(10 * time.Second), MaxMissedPings: 1,
	}}})
	r.step(Synced{ID: 1})
	if r.pass(14 * time.Second); !r.a.State().Registered {
		t.Error("the agent gave up on the master when its ping was 4 s late")
	}
	if r.pass(time.Second); r.a.State().Registered {
		t.Error("the agent didn't reconnect when the ping was 5 s late")
	}
}

func TestFencing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	old := &linkv1.ToAgent{Epoch: testEpoch - 1, Body: &linkv1.ToAgent_Ping{Ping: &linkv1.Ping{}}}
	r.step(MasterMessage{Conn: testConn, Msg: old})
	r.expect()
	r.step(MasterMessage{Conn: "other", Msg: &linkv1.ToAgent{Epoch: testEpoch, Body: old.Body}})
	r.expect()
	r.start() // the epoch survives a restart
	r.step(MasterConnected{Conn: "c2", Epoch: testEpoch - 1, Welcome: &linkv1.Welcome{}})
	r.expect("reconnect c2")
	r.step(MasterConnected{Conn: "c3", Epoch: testEpoch + 1, Welcome: &linkv1.Welcome{}})
	if got := describeAll(r.did); !slices.Contains(got, "register tasks=0 last=true") {
		t.Errorf("effects %v", got)
	}
}

func TestRegisteredUnderAnotherID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.step(MasterGone{Conn: testConn})
	r.connect()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Registered{Registered: &linkv1.Registered{AgentId: "M1-S9"}}})
	r.expect("reconnect c1", "cancel ping")
}

func TestReregistrationListsAllTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) {
		c.Capabilities = []mesos.AgentInfo_Capability_Type{mesos.AgentInfo_Capability_MULTI_ROLE}
	})
	r.register()
	r.run("t1")
	r.container(containerizer.Started{ID: r.launch("t2"), Pid: 43})
	r.exited(r.run("t3"), 0)
	r.step(MasterGone{Conn: testConn})
	r.connect()
	var m *linkv1.Register
	for _, e := range r.did {
		if s, ok := e.(SendMaster); ok {
			m = s.Msg.GetRegister()
		}
	}
	if len(m.FrameworkInfos) != 1 || len(m.Tasks) != 3 || len(m.AgentCapabilities) != 1 || m.HttpAddress != r.cfg.Address || !m.Last {
		t.Fatalf("registration %v", m)
	}
	want := []struct {
		latest, first mesos.TaskState
		statuses      int
		waiting       bool
	}{
		{mesos.TaskState_TASK_RUNNING, 0, 2, false},
		{mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_STARTING, 2, true},
		{mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED, 3, true},
	}
	for i, w := range want {
		got := m.Tasks[i]
		if got.LatestState != int32(w.latest) || len(got.Statuses) != w.statuses || (got.StatusUpdateUuid != nil) != w.waiting ||
			w.waiting && got.StatusUpdateState != int32(w.first) || got.ExecutorId != fmt.Sprintf("t%d", i+1) {
			t.Errorf("task %d: %v, want %+v", i, got, w)
		}
	}
}

func TestLargeRegistrationIsSplit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	big := with(func(ti *mesos.TaskInfo) { ti.Data = make([]byte, maxChunk*3/10) })
	for i := range 12 {
		r.launch(fmt.Sprintf("t%02d", i), big)
	}
	r.step(MasterGone{Conn: testConn})
	r.connect()
	tasks, last := 0, 0
	for _, e := range r.did {
		if s, ok := e.(SendMaster); ok {
			m := s.Msg.GetRegister()
			if n := proto.Size(m); n > maxChunk+1<<10 {
				t.Errorf("a chunk has %d bytes", n)
			}
			tasks += len(m.Tasks)
			if m.Last {
				last++
			}
			if (len(m.AgentInfo) > 0) != (tasks <= 3) {
				t.Errorf("agent info in a chunk after task %d: %t", tasks, len(m.AgentInfo) > 0)
			}
		}
	}
	if tasks != 12 || last != 1 {
		t.Errorf("%d tasks, %d last chunks", tasks, last)
	}
}

func TestUpdateFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("t1")
	info := &mesos.FrameworkInfo{
		Id: &mesos.FrameworkID{Value: proto.String("f1")}, Name: proto.String("new"), User: proto.String("u"), Checkpoint: proto.Bool(true),
	}
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_UpdateFramework{UpdateFramework: &linkv1.UpdateFramework{FrameworkInfo: encode(info)}}})
	r.expect("append")
	f, err := r.a.State().Framework("f1").Message()
	if err != nil || f.GetName() != "new" {
		t.Errorf("framework %v, error %v", f, err)
	}
}

// Principals take turns, so an agent doesn't get launches in the order of their numbers. The master drops an update that seems to be older
// than its task's launch.
func TestUpdatesNameTheirFrameworksLatestLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	launch := func(framework string, number uint64) {
		m := runMessage(framework, "t1")
		m.GetRunTask().Number = number
		r.say(m)
	}
	check := func(when string, want map[string]uint64) {
		t.Helper()
		got := map[string]uint64{}
		for _, e := range r.log {
			if statusIn(e) != nil {
				u := e.(SendMaster).Msg.GetUpdate()
				got[u.GetFrameworkId()] = u.GetNextLaunch()
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("%s, the updates say %v, want %v", when, got, want)
		}
	}
	launch("f1", 9)
	launch("f2", 5)
	for _, e := range r.log {
		if l, ok := e.(Launch); ok {
			r.container(containerizer.Started{ID: l.Spec.ID, Pid: 42})
		}
	}
	r.pass(10 * time.Second)
	check("after the launches", map[string]uint64{"f1": 10, "f2": 6})
	r.step(MasterGone{Conn: testConn})
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f3", TaskId: "t1"}}})
	check("on the next connection", map[string]uint64{"f1": 1, "f2": 1, "f3": 1})
}

// Every agent reports its own copy of a framework's description, so a principal must not be able to make a report much larger than its tasks.
func TestReregistrationShortensManyLongDescriptions(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	want := map[string]*mesos.FrameworkInfo{}
	add := func(id, principal string, length int, full bool) {
		r.say(runMessage(id, "t", capability(mesos.FrameworkInfo_Capability_PARTITION_AWARE), func(fi *mesos.FrameworkInfo, _ *mesos.TaskInfo) {
			fi.Principal, fi.FailoverTimeout = &principal, new(60.0)
			brief := proto.CloneOf(fi)
			capability(mesos.FrameworkInfo_Capability_MULTI_ROLE)(brief, nil)
			fi.Hostname = new(strings.Repeat("x", length))
			if want[id] = brief; full {
				want[id] = fi
			}
		}))
	}
	for i := range 10 {
		add(fmt.Sprint("f", i), "mallory", 30_000, i == 0)
	}
	add("short", "mallory", 300, true)
	add("theirs", "shop", 30_000, true)
	r.step(MasterGone{Conn: testConn})
	r.connect()
	for _, e := range r.did {
		s, _ := e.(SendMaster)
		for _, data := range s.Msg.GetRegister().GetFrameworkInfos() {
			got := &mesos.FrameworkInfo{}
			if err := proto.Unmarshal(data, got); err != nil || !proto.Equal(got, want[got.GetId().GetValue()]) {
				t.Errorf("reported %d bytes: %.200s (%v)", len(data), got.String(), err)
			}
			delete(want, got.GetId().GetValue())
		}
	}
	if len(want) > 0 {
		t.Errorf("not reported: %v", slices.Sorted(maps.Keys(want)))
	}
}

// The agent can drop a launch, forget the framework, and only then get the KILL. By then, the master may have launched another task with that ID.
func TestAnswerToLateKillNamesItsLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	for _, launch := range []uint64{7, 0} { // the master has no number for a task that was launched on an earlier connection
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_KillTask{KillTask: &linkv1.KillTask{FrameworkId: "f1", TaskId: "t1", Launch: launch}}})
	}
	var got []uint64
	for _, e := range r.log {
		if statusIn(e) != nil {
			got = append(got, e.(SendMaster).Msg.GetUpdate().GetNextLaunch())
		}
	}
	if want := []uint64{8, 1}; !slices.Equal(got, want) {
		t.Errorf("the updates say that the next launch is %v, want %v", got, want)
	}
}
