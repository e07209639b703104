package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// of returns a framework of the given principal, with an id if it isn't empty.
func of(principal, id string) *mesos.FrameworkInfo {
	info := framework("of " + principal)
	if principal != "" {
		info.Principal = proto.String(principal)
	}
	if id != "" {
		info.Id = &mesos.FrameworkID{Value: proto.String(id)}
	}
	return info
}

// refused returns the error that ended a stream.
func (r *rig) refused(s StreamID) string {
	r.t.Helper()
	events := r.streams[s]
	if len(events) == 0 || events[len(events)-1].GetError() == nil || !r.ended[s] {
		r.t.Fatalf("stream %s was not refused: %v", s, r.types(s))
	}
	return events[len(events)-1].GetError().GetMessage()
}

func TestOwnerOutlivesMaster(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ owner, other string }{{"web", "batch"}, {"web", ""}, {"", "batch"}} {
		r := newRig(t)
		_, id := r.subscribe(of(c.owner, ""))
		r.elect()
		stream, _ := r.subscribe(of(c.other, id))
		if why := r.refused(stream); !strings.Contains(why, "another principal") || c.owner != "" && strings.Contains(why, c.owner) {
			t.Errorf("principal %q claimed the framework of %q: error = %q", c.other, c.owner, why)
		}
		if _, again := r.subscribe(of(c.owner, id)); again != id {
			t.Errorf("%q did not get its framework back", c.owner)
		}
	}
}

func TestOwnerIsCommittedFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.held = true
	first, _ := r.subscribe(of("web", "brought"))
	second, _ := r.subscribe(of("batch", "brought"))
	third, _ := r.subscribe(of("web", "brought"))
	if len(r.streams[first])+len(r.streams[third]) != 0 || r.m.State().frameworks.len() != 0 {
		t.Fatalf("before the commit: %v, %v", r.types(first), r.types(third))
	}
	r.refused(second)
	r.settle()
	if f := r.m.State().Framework("brought"); f == nil || f.Stream != third || f.Principal != "web" {
		t.Fatalf("framework is %+v", f)
	}
	if want := (registry.Framework{Principal: "web", FailoverTimeout: time.Minute, Claimed: true}); r.reg.Frameworks["brought"] != want {
		t.Fatalf("the registry has %+v", r.reg.Frameworks)
	}
}

// A subscription that waits for a commit must end when the master is no longer the leader.
func TestSubscriptionEndsWithEpoch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.held = true
	stream, _ := r.subscribe(of("web", ""))
	r.step(EpochEnded{})
	if !r.ended[stream] {
		t.Fatal("the stream is still open")
	}
}

func TestOwnerIsForgottenWithFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, id := r.subscribe(of("web", ""))
	info := of("web", id)
	info.FailoverTimeout = proto.Float64(3600)
	r.call(id, stream, &scheduler.Call{
		Type: scheduler.Call_UPDATE_FRAMEWORK.Enum(), UpdateFramework: &scheduler.Call_UpdateFramework{FrameworkInfo: info},
	})
	if got := r.reg.Frameworks[id].FailoverTimeout; got != time.Hour {
		t.Fatalf("the registry has a failover timeout of %s", got)
	}
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
	if len(r.reg.Frameworks) != 0 {
		t.Fatalf("the registry has %v", r.reg.Frameworks)
	}
}

// If the owner doesn't subscribe to the next master, it keeps the id for the failover timeout.
func TestAbandonedFrameworksAreForgotten(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, short := r.subscribe(of("web", ""))
	long := of("web", "")
	long.FailoverTimeout = proto.Float64(7200)
	_, kept := r.subscribe(long)
	r.cfg.ID = "next"
	r.elect()
	r.advance(time.Hour)
	if _, there := r.reg.Frameworks[short]; there || len(r.reg.Frameworks) != 1 {
		t.Fatalf("after an hour the registry has %v", r.reg.Frameworks)
	}
	r.advance(2 * time.Hour)
	if _, there := r.reg.Frameworks[kept]; there {
		t.Fatalf("after three hours the registry has %v", r.reg.Frameworks)
	}
	if _, id := r.subscribe(of("batch", kept)); id != kept || r.reg.Frameworks[kept].Principal != "batch" {
		t.Fatalf("a free id was refused; the registry has %v", r.reg.Frameworks)
	}
}

// TestAgentReportDecidesOwner loses the registry, and lets a stranger claim an id before the owner's agents return.
func TestAgentReportDecidesOwner(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	thief, id := r.subscribe(of("thief", "F1"))
	r.call(id, thief, accepting([]string{r.mustOffer(id, "*", agent, "cpus:6;mem:64")}, command("stolen", agent, "cpus:2;mem:64")))
	r.mustOffer(id, "*", agent, "cpus:1;mem:64")
	said := len(r.links[conn])

	c2 := r.connect("instance-h2")
	r.say(c2, registering(agentInfo("", "h2"),
		[]*linkv1.Task{linkTask(id, "own", "a", mesos.TaskState_TASK_RUNNING, 1)}, of("web", id)))
	r.refused(thief)
	s := r.m.State()
	if f := s.Framework(id); f == nil || f.Principal != "web" || s.Task(id, "own") == nil || s.Task(id, "stolen") != nil {
		t.Fatalf("framework is %+v", f)
	}
	if r.reg.Frameworks[id] != (registry.Framework{Principal: "web", FailoverTimeout: time.Minute}) {
		t.Fatalf("the registry has %+v", r.reg.Frameworks)
	}
	stream, _ := r.subscribe(of("thief", id))
	r.refused(stream)

	// The stranger's task keeps running and keeps its resources. Once it has ended, the agent is offered to the
	// owner.
	if got := s.Agent(agent).Free.Amount("cpus"); got != 6000 || len(r.links[conn]) != said {
		t.Fatalf("%s cpus are free, and the agent was sent %v", got, r.links[conn][said:])
	}
	web, _ := r.subscribe(of("web", id))
	if _, refused := r.offer(id, "*", agent, "cpus:1;mem:64"); refused == "" {
		t.Fatal("the owner got an offer from an agent that runs the stranger's tasks with the same id")
	}
	r.call(id, web, &scheduler.Call{Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{
		AgentId: agentID(agent), ExecutorId: &mesos.ExecutorID{Value: proto.String("stolen")},
	}})
	r.call(id, web, &scheduler.Call{Type: scheduler.Call_MESSAGE.Enum(), Message: &scheduler.Call_Message{
		AgentId: agentID(agent), ExecutorId: &mesos.ExecutorID{Value: proto.String("stolen")}, Data: []byte("x"),
	}})
	heard := len(r.streams[web])
	r.say(conn, update(id, agent, "stolen", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FINISHED))
	r.say(conn, update(id, agent, "stolen", 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	if acks := r.links[conn][said:]; len(acks) != 2 || acks[1].GetAcknowledge() == nil || len(r.streams[web]) != heard {
		t.Fatalf("the agent was sent %v, the owner %v", acks, r.types(web))
	}
	if got := r.m.State().Agent(agent).Free.Amount("cpus"); got != 8000 {
		t.Fatalf("%s cpus are free, want 8", got)
	}
	r.mustOffer(id, "*", agent, "cpus:1;mem:64")
}

// TestTasksOfAnotherPrincipalBecomeOrphans has an agent report tasks with an id that belongs to another principal.
func TestTasksOfAnotherPrincipalBecomeOrphans(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, id := r.subscribe(of("web", ""))
	c := r.connect("i")
	task := linkTask(id, "t", "a", mesos.TaskState_TASK_RUNNING, 1)
	r.say(c, registering(agentInfo("", "h1"), []*linkv1.Task{task}, of("batch", id)))
	agent := r.registered(c)
	s := r.m.State()
	if s.Task(id, "t") != nil || s.Agent(agent).Free.Amount("cpus") != 7000 || r.ended[stream] {
		t.Fatalf("task is %v, free is %s", s.Task(id, "t"), s.Agent(agent).Free)
	}
	for _, msg := range r.links[c] {
		if msg.GetKillTask() != nil || msg.GetShutdownFramework() != nil || msg.GetUpdateFramework() != nil {
			t.Errorf("the agent was sent %v", msg)
		}
	}
	// The same must hold when the agent reregisters with the same master.
	r.step(AgentGone{Conn: c})
	c = r.connect("i")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{task}, of("batch", id)))
	if s := r.m.State(); s.Task(id, "t") != nil || s.Agent(agent).Free.Amount("cpus") != 7000 {
		t.Fatalf("task is %v, free is %s", s.Task(id, "t"), s.Agent(agent).Free)
	}
}

// Without root submissions, no task may run as root, whichever setting would cause it.
func TestNoTaskRunsAsRoot(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		command, agent string
		refused        bool
	}{{"", "", false}, {"web", "", false}, {"root", "", true}, {"web", "root", true}, {"root", "web", false}} {
		r := newRig(t, func(c *Config) { c.NoRootSubmissions = true })
		reg := registering(agentInfo("", "h1"), nil)
		reg.TaskUser = tt.agent
		c := r.connect("i")
		r.say(c, reg)
		agent := r.registered(c)
		info := of("web", "")
		info.User = proto.String("app")
		stream, id := r.subscribe(info)
		task := command("t", agent, "cpus:1;mem:32")
		task.Command.User = proto.String(tt.command)
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:32")}, task))
		if launched := r.m.State().Task(id, "t") != nil; launched == tt.refused {
			t.Errorf("%+v: launched %t, %v", tt, launched, r.types(stream))
		}
	}
}

// An agent would keep a copy of a framework's long user for each task and executor.
func TestLongUserRunsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	info := of("web", "")
	info.User = new(strings.Repeat("u", maxUser+1))
	stream, id := r.subscribe(info)
	task := func(name, user string) *mesos.TaskInfo {
		ti := command(name, agent, "cpus:0.1;mem:32")
		ti.Command.User = &user
		return ti
	}
	custom := grouping("e", task("custom", "web"))
	custom.LaunchGroup.Executor.Type, custom.LaunchGroup.Executor.Command = mesos.ExecutorInfo_CUSTOM.Enum(), &mesos.CommandInfo{Value: new("true")}
	call := accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:256;disk:10")}, task("inherits", ""), task("own", "web"))
	call.Accept.Operations = append(call.Accept.Operations, custom)
	r.call(id, stream, call)
	refused := r.statuses(stream)
	if len(refused) != 2 || r.m.State().Task(id, "own") == nil {
		t.Fatalf("the statuses are %v", refused)
	}
	for _, s := range refused {
		if !strings.Contains(s.GetMessage(), "name of the user") {
			t.Errorf("the status is %v", s)
		}
	}
}

// Agents may still be ending the tasks of a framework that the master has already forgotten.
func TestForgottenIDIsNotGivenAway(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxCompletedFrameworks = 1 })
	_, id := r.subscribe(of("web", ""))
	_, next := r.subscribe(of("web", ""))
	r.step(Teardown{Framework: id})
	r.step(Teardown{Framework: next})
	if r.m.completedFramework(id) {
		t.Fatal("the master still remembers the framework")
	}
	for _, principal := range []string{"batch", "web"} {
		if stream, _ := r.subscribe(of(principal, id)); r.refused(stream) != "Framework has been removed" {
			t.Errorf("%s: %s", principal, r.refused(stream))
		}
	}
	if stream, _ := r.subscribe(of("web", r.m.cfg.ID+"-0002")); !strings.Contains(r.refused(stream), "reserved") {
		t.Errorf("the ID of the next framework: %s", r.refused(stream))
	}
	if err := r.m.checkOwner(id+"-driver-1", "web"); err != nil {
		t.Errorf("an ID like those of Spark's dispatcher: %v", err)
	}
}

// An agent that was taken over can't evict a framework that has chosen its own id, except shortly after a failover.
func TestClaimsBecomeFinal(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.subscribe(of("web", "early"))
	r.advance(r.m.cfg.ReregisterTimeout + r.m.cfg.RegistryInterval)
	r.subscribe(of("web", "late"))
	for range 2 {
		lies := registering(agentInfo("", "h1"), nil, of("liar", "early"), of("liar", "late"))
		r.say(r.connect("i"), lies)
		for _, id := range []string{"early", "late"} {
			if f := r.m.State().Framework(id); f == nil || !f.Connected || f.Principal != "web" {
				t.Errorf("framework %q became %+v", id, f)
			}
		}
		r.elect()
		r.subscribe(of("web", "early"))
		r.subscribe(of("web", "late"))
	}
}

// A principal can't fill the registry by leaving frameworks behind at each failover.
func TestOwnersDoNotPileUp(t *testing.T) {
	t.Parallel()
	const most = 10
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = most * frameworkOverhead })
	leave := func(principal string) string {
		info := of(principal, "")
		info.FailoverTimeout = proto.Float64(3e7)
		_, id := r.subscribe(info)
		return id
	}
	kept := leave("modest")
	for range 3 {
		for range most - 2 {
			leave("greedy")
		}
		r.elect()
	}
	r.advance(time.Hour)
	if _, there := r.reg.Frameworks[kept]; !there || len(r.reg.Frameworks) != most+1 {
		t.Errorf("the registry has %d frameworks, want %d of one principal, and %s", len(r.reg.Frameworks), most, kept)
	}
}
