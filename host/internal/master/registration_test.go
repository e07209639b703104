package master

import (
	"bytes"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestAgentIsRegisteredAfterCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.held = true
	c := r.connect("i")
	r.say(c, registering(agentInfo("", "h1"), nil))
	if len(r.links[c]) != 0 || r.m.State().agents.len() != 0 || len(r.commits) != 1 {
		t.Fatalf("before the commit: %v", r.links[c])
	}
	r.settle()
	if id := r.registered(c); id != testMaster+"-S0" || r.reg.Agents[id].Info == nil {
		t.Fatalf("id is %q", id)
	}
}

func TestRegistrationInChunks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect("i")
	first := registering(agentInfo("", "h1"), nil)
	first.Last = false
	r.say(c, first)
	r.say(c, &linkv1.Register{FrameworkInfos: [][]byte{encode(withID(framework("x"), "F1"))}})
	r.say(c, &linkv1.Register{
		Tasks: []*linkv1.Task{linkTask("F1", "t1", "a", mesos.TaskState_TASK_RUNNING, 1)}, Last: true,
	})
	s := r.m.State()
	if f := s.Framework("F1"); f == nil || !f.Recovered || s.Task("F1", "t1") == nil {
		t.Fatalf("framework is %v, task is %v", f, s.Task("F1", "t1"))
	}
}

// A registration is refused only once, however many chunks follow. Then the agent can try again.
func TestChunksOfRefusedRegistrationAreIgnored(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect("i")
	first := registering(agentInfo("a/b", "h1"), nil)
	first.Last = false
	r.say(c, first)
	r.say(c, &linkv1.Register{FrameworkInfos: [][]byte{encode(withID(framework("x"), "F1"))}})
	r.say(c, &linkv1.Register{Last: true})
	if len(r.links[c]) != 1 || r.links[c][0].GetRefused() == nil {
		t.Fatalf("the agent was sent %v", r.links[c])
	}
	r.say(c, registering(agentInfo("", "h1"), nil))
	r.registered(c)
}

func withID(info *mesos.FrameworkInfo, id string) *mesos.FrameworkInfo {
	info.Id = &mesos.FrameworkID{Value: proto.String(id)}
	return info
}

// linkTask returns a task as an agent reports it, with one unacknowledged update.
func linkTask(framework, id, agent string, state mesos.TaskState, n int) *linkv1.Task {
	info := command(id, agent, "cpus:1;mem:64")
	for _, r := range info.Resources {
		r.AllocationInfo, r.Role = &mesos.Resource_AllocationInfo{Role: proto.String("*")}, nil //nolint:staticcheck // the refined format
	}
	lt := &linkv1.Task{FrameworkId: framework, TaskInfo: encode(info), ExecutorId: id, LatestState: int32(state)}
	if n > 0 {
		u := update(framework, agent, id, n, state, state)
		lt.Statuses, lt.StatusUpdateState, lt.StatusUpdateUuid = [][]byte{u.GetStatus()}, int32(state), u.GetUuid()
	}
	return lt
}

func TestRepeatedRegistrationKeepsID(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.step(AgentGone{Conn: conn})
	// The agent never got the answer with its id, and registers as new again.
	if _, again := r.agent("h1"); again != agent {
		t.Fatalf("the same agent got the ids %s and %s", agent, again)
	}
	if n := len(r.reg.Agents); n != 1 {
		t.Fatalf("the registry has %d agents", n)
	}
	// It also keeps its id if its connection ends before the commit.
	r.held = true
	c := r.connect("i2")
	r.say(c, registering(agentInfo("", "h2"), nil))
	r.step(AgentGone{Conn: c})
	r.settle()
	c = r.connect("i2")
	r.say(c, registering(agentInfo("", "h2"), nil))
	if id := r.registered(c); id != testMaster+"-S1" || len(r.reg.Agents) != 2 {
		t.Fatalf("id is %s, agents are %v", id, r.reg.Agents)
	}
}

// TestRegistrationsWaitForACommit registers an agent twice while the registry is marking it unreachable. Both
// connections must hear what came of it.
func TestRegistrationsWaitForACommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.step(AgentGone{Conn: conn})
	r.held = true
	r.advance(time.Hour)
	first, second := r.connect("instance-h1"), r.connect("instance-h1")
	r.say(first, registering(agentInfo(agent, "h1"), nil))
	r.say(second, registering(agentInfo(agent, "h1"), nil))
	r.settle()
	if r.registered(first) != agent || !r.cut[first] || r.registered(second) != agent || r.cut[second] {
		t.Fatalf("the first connection was told %v, the second %v", r.links[first], r.links[second])
	}
}

func TestNewWorkDirectory(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, old := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", old, "cpus:1;mem:32")}, command("t", old, "cpus:1;mem:32")))
	r.step(AgentGone{Conn: conn})
	c := r.connect("another instance")
	r.say(c, registering(agentInfo("", "h1"), nil))
	if r.registered(c) == old || r.m.State().Agent(old) != nil || r.reg.Agents[old].Info != nil {
		t.Fatal("the machine's old agent is still there")
	}
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_LOST || s.GetReason() != mesos.TaskStatus_REASON_AGENT_REMOVED {
		t.Fatalf("status is %v", s)
	}
	if n := r.m.State().counters.Get("slave_removals/reason_registered"); n != 1 {
		t.Fatalf("slave_removals/reason_registered = %d, want 1", n)
	}
}

func TestRegistrationRefused(t *testing.T) {
	t.Parallel()
	cases := map[string]struct {
		change   func(*mesos.AgentInfo)
		raw      []byte
		shutdown bool
	}{
		"other hostname": {change: func(i *mesos.AgentInfo) { i.Hostname = proto.String("h9") }, shutdown: true},
		"gone":           {change: func(i *mesos.AgentInfo) { i.Id = agentID("gone") }, shutdown: true},
		"id":             {change: func(i *mesos.AgentInfo) { i.Id = agentID("a/b") }},
		"resources":      {change: func(i *mesos.AgentInfo) { i.Resources[0].Scalar.Value = proto.Float64(-1) }},
		"attributes": {change: func(i *mesos.AgentInfo) {
			i.Attributes[0] = &mesos.Attribute{Name: proto.String("s"), Type: mesos.Value_SET.Enum()}
		}},
		"domain": {change: func(i *mesos.AgentInfo) {
			i.Domain = &mesos.DomainInfo{FaultDomain: &mesos.DomainInfo_FaultDomain{
				Region: &mesos.DomainInfo_FaultDomain_RegionInfo{Name: proto.String("r")},
				Zone:   &mesos.DomainInfo_FaultDomain_ZoneInfo{Name: proto.String("z")},
			}}
		}},
		"text":    {change: func(i *mesos.AgentInfo) { i.Attributes[0].Text.Value = proto.String("\xff") }},
		"garbage": {raw: []byte{0xff, 0xff}},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			r.reg.Gone["gone"] = testStart
			r.elect()
			_, agent := r.agent("h1")
			info := agentInfo(agent, "h1")
			if c.change != nil {
				c.change(info)
			}
			reg := registering(info, nil)
			reg.HttpAddress = "h1:5051"
			if c.raw != nil {
				reg.AgentInfo = c.raw
			}
			conn := r.connect("instance-h1")
			r.say(conn, reg)
			last := r.links[conn][len(r.links[conn])-1].GetRefused()
			if last == nil || last.GetShutdown() != c.shutdown || last.GetReason() == "" {
				t.Fatalf("the agent was sent %v", r.links[conn])
			}
		})
	}
}

func TestReregistersWithOtherResources(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:6;mem:64")}, command("t", agent, "cpus:6;mem:64")))
	r.step(AgentGone{Conn: conn})
	info := agentInfo(agent, "h1")
	info.Resources[0].Scalar.Value = proto.Float64(4)
	c := r.connect("instance-h1")
	r.say(c, registering(info, []*linkv1.Task{r.launched(conn, id)}))
	if a := r.m.State().Agent(agent); !a.overcommitted || a.Free.Amount("cpus") != 0 || a.Free.Amount("mem") == 0 || string(r.reg.Agents[agent].Info) != string(a.Encoded) {
		t.Fatalf("agent is %+v", a)
	}
	r.say(c, update(id, agent, "t", 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	if a := r.m.State().Agent(agent); a.overcommitted || a.Free.Amount("cpus") != 4000 {
		t.Fatalf("free is %s", a.Free)
	}
}

// An agent may say that two tasks hold the same port, for different roles. When they end, the port is free only once.
func TestReportedTasksClaimTheSamePort(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	info := framework("x", mesos.FrameworkInfo_Capability_MULTI_ROLE)
	info.Roles = []string{"a", "b"}
	stream, f := r.subscribe(info)
	c := r.connect("instance")
	var tasks []*linkv1.Task
	for _, role := range info.Roles {
		task := command(role, "S", "ports:[31000-31000]")
		task.Resources[0].AllocationInfo = &mesos.Resource_AllocationInfo{Role: proto.String(role)}
		tasks = append(tasks, &linkv1.Task{FrameworkId: f, TaskInfo: encode(task), LatestState: int32(mesos.TaskState_TASK_RUNNING)})
	}
	r.say(c, registering(agentInfo("", "h"), tasks))
	agent := r.registered(c)
	var offers []string
	for i, role := range info.Roles {
		r.say(c, update(f, agent, role, i, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		id, _ := r.offer(f, "a", agent, "ports:[31000-31000]")
		offers = append(offers, id)
	}
	for _, id := range offers {
		if id != "" {
			r.call(f, stream, accepting([]string{id}))
		}
	}
}

// Plugins can't be asked about text that is not UTF-8.
func TestReportedTextIsUTF8(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, f := r.subscribe(framework("x"))
	task := linkTask(f, "t", "S", mesos.TaskState_TASK_RUNNING, 0)
	task.TaskInfo = bytes.Replace(task.GetTaskInfo(), []byte("cpus"), []byte("cpu\xff"), 1)
	info := withID(framework("\xff"), "F")
	r.say(r.connect("instance"), registering(agentInfo("", "h"), []*linkv1.Task{task}, info))
	if s := r.m.State(); s.agents.len() != 1 || s.tasks.len() != 0 || s.Framework("F") != nil {
		t.Errorf("there are %d agents, %d tasks and the framework %v", s.agents.len(), s.tasks.len(), s.Framework("F"))
	}
}

// One bad message would keep everybody from listing tasks as JSON.
func TestStatusesAreUTF8(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, f := r.subscribe(framework("x"))
	bad := update(f, "S", "t", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
	bad.Status = append(bad.Status, encode(&mesos.TaskStatus{Message: proto.String("\xff")})...)
	task := linkTask(f, "t", "S", mesos.TaskState_TASK_RUNNING, 0)
	task.Statuses = [][]byte{bad.GetStatus()}
	c := r.connect("instance")
	r.say(c, registering(agentInfo("", "h"), []*linkv1.Task{task}))
	r.say(c, bad)
	if kept := r.m.State().Task(f, "t").Statuses(); len(kept)+len(r.statuses(stream)) > 0 {
		t.Errorf("the master keeps %v, and the framework got %v", kept, r.statuses(stream))
	}
}

func TestOtherEpochsAreIgnored(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect("i")
	r.step(ReadAgentMessage(c, testEpoch-1, toMaster(registering(agentInfo("", "h1"), nil))))
	if len(r.did) != 0 || r.m.State().counters.Get("dropped_messages") != 1 {
		t.Fatalf("did %v", r.did)
	}
	// Messages before the registration are ignored.
	r.say(c, update("f", "a", "t", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
	if len(r.did) != 0 {
		t.Fatalf("did %v", r.did)
	}
}

func TestRegistryIsPruned(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.RegistryMaxCount = 2 })
	r.reg.Unreachable = map[string]time.Time{
		"old": testStart.Add(-15 * 24 * time.Hour), "a": testStart.Add(-3 * time.Hour), "b": testStart.Add(-2 * time.Hour),
		"c": testStart.Add(-time.Hour),
	}
	r.elect()
	r.advance(16 * time.Minute)
	want := registry.NewState()
	want.Unreachable = map[string]time.Time{"b": {}, "c": {}}
	if len(r.reg.Unreachable) != 2 || r.m.State().unreachableAgents.len() != 2 {
		t.Fatalf("unreachable are %v", r.reg.Unreachable)
	}
	for id := range want.Unreachable {
		if _, kept := r.m.State().Unreachable(id); !kept {
			t.Fatalf("agent %s was removed", id)
		}
	}
}

// An agent that was taken over can make up any number of tasks of a framework, and lose them again. What the master says about them mustn't
// end the framework's stream, but what it says about the tasks that it has launched must arrive.
func TestNewsOfReportedTasksMayGetLost(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	real, agent := r.agent("h1")
	info := framework("x")
	info.Checkpoint = proto.Bool(false)
	stream, id := r.subscribe(info)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("launched", agent, "cpus:1;mem:64")))
	liar := r.connect("i2")
	r.say(liar, registering(agentInfo("other", "h2"), []*linkv1.Task{linkTask(id, "reported", "other", mesos.TaskState_TASK_RUNNING, 1)}, withID(info, id)))
	told := map[string]int{}
	for _, ev := range []Event{
		Call{Framework: id, Stream: stream, Call: &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}}},
		AgentGone{Conn: liar}, AgentGone{Conn: real},
	} {
		r.step(ev)
		for _, e := range r.did {
			s, ok := e.(SendScheduler)
			if !ok || s.Event.GetUpdate() == nil {
				continue
			}
			task := s.Event.GetUpdate().GetStatus().GetTaskId().GetValue()
			told[task]++
			if s.Losable != (task == "reported") {
				t.Errorf("losable is %t for %v", s.Losable, s.Event)
			}
		}
	}
	if told["reported"] != 2 || told["launched"] != 2 {
		t.Errorf("the numbers of statuses are %v", told)
	}
}

// After a master has failed over, an agent that was taken over could be the first to describe a framework. Its tasks on the other agents
// mustn't run as a user of that agent's choice.
func TestAgentCannotChangeUserOfFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	info := framework("x")
	info.User = proto.String("app")
	_, id := r.subscribe(info)
	r.elect()
	claimed := withID(framework("x"), id)
	claimed.User, claimed.Checkpoint = proto.String("root"), proto.Bool(false)
	r.say(r.connect("i"), registering(agentInfo("", "h1"), nil, claimed))
	if f := r.m.State().Framework(id); f == nil || !f.Recovered || f.User != "root" {
		t.Fatalf("the agent's framework is %+v", f)
	}
	r.subscribe(withID(info, id))
	if f := r.m.State().Framework(id); f.User != "app" || !f.Checkpoint || f.Info().GetUser() != "app" || !f.Info().GetCheckpoint() {
		t.Errorf("after it has subscribed, the framework is %+v", f)
	}
}
