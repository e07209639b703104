package master

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestPings(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		caps  []mesos.FrameworkInfo_Capability_Type
		state mesos.TaskState
	}{
		"partition aware":     {[]mesos.FrameworkInfo_Capability_Type{partitionAware}, mesos.TaskState_TASK_UNREACHABLE},
		"not partition aware": {nil, mesos.TaskState_TASK_LOST},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			conn, agent := r.agent("h1")
			stream, id := r.subscribe(framework("x", c.caps...))
			r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
			r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
			r.call(id, stream, acking(agent, "t", 1))
			for range 10 {
				r.advance(15 * time.Second)
				r.say(conn, &linkv1.Pong{Number: r.m.pings[agent].latest})
			}
			offer := r.mustOffer(id, "*", agent, "cpus:1;mem:64")
			r.held = true
			r.advance(89 * time.Second)
			if len(r.commits) != 0 {
				t.Fatal("the agent became unreachable too early")
			}
			r.advance(2 * time.Second)
			if len(r.commits) != 1 || r.m.State().Agent(agent) == nil || len(r.statuses(stream)) != 1 {
				t.Fatal("the master acted before the commit")
			}
			since := r.now.Wall.Add(-time.Second)
			r.settle()
			var tail []string
			for _, e := range r.streams[stream][len(r.streams[stream])-3:] {
				tail = append(tail, e.GetType().String())
			}
			if !slices.Equal(tail, []string{"RESCIND", "UPDATE", "FAILURE"}) {
				t.Fatalf("events are %v", r.types(stream))
			}
			s := r.lastStatus(stream)
			if s.GetState() != c.state || s.GetReason() != mesos.TaskStatus_REASON_AGENT_REMOVED ||
				s.GetUnreachableTime().GetNanoseconds() != since.UnixNano() || s.Uuid != nil {
				t.Fatalf("status is %v", s)
			}
			if r.m.State().Offer(offer) != nil || !r.cut[conn] {
				t.Fatal("the agent's offer or connection is still there")
			}
			r.reconcileOne(stream, id, "t", "")
			if s := r.lastStatus(stream); s.GetState() != c.state || s.GetUnreachableTime() == nil {
				t.Fatalf("reconciled: %v", s)
			}
			r.comesBack(stream, id, agent)
		})
	}
}

func (r *rig) reconcileOne(stream StreamID, framework, task, agent string) {
	one := &scheduler.Call_Reconcile_Task{TaskId: taskID(task)}
	if agent != "" {
		one.AgentId = agentID(agent)
	}
	r.call(framework, stream, &scheduler.Call{
		Type:      scheduler.Call_RECONCILE.Enum(),
		Reconcile: &scheduler.Call_Reconcile{Tasks: []*scheduler.Call_Reconcile_Task{one}},
	})
}

// comesBack reregisters an unreachable agent that still has its task t.
func (r *rig) comesBack(stream StreamID, id, agent string) {
	r.t.Helper()
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}))
	s := r.lastStatus(stream)
	if s.GetState() != mesos.TaskState_TASK_RUNNING || s.GetReason() != mesos.TaskStatus_REASON_AGENT_REREGISTERED {
		r.t.Fatalf("status is %v", s)
	}
	if _, still := r.reg.Unreachable[agent]; still || r.m.State().Task(id, "t") == nil || r.registered(c) != agent {
		r.t.Fatalf("the agent or its task is still unreachable")
	}
	r.say(c, update(id, agent, "t", 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	r.call(id, stream, acking(agent, "t", 2))
	if done := slices.Collect(r.m.State().CompletedTasks(id)); len(done) != 1 || done[0].State != mesos.TaskState_TASK_FINISHED {
		r.t.Fatalf("completed tasks are %v", done)
	}
}

func TestUnreachableAgentReturnsWithoutTask(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.advance(80 * time.Second)
	if got := r.lastStatus(stream); got.GetState() != mesos.TaskState_TASK_UNREACHABLE {
		t.Fatalf("status is %v", got)
	}
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), nil))
	if got := r.lastStatus(stream); got.GetState() != mesos.TaskState_TASK_GONE {
		t.Fatalf("status is %v", got)
	}
	r.reconcileOne(stream, id, "t", agent)
	if got := r.lastStatus(stream); got.GetState() != mesos.TaskState_TASK_GONE || got.GetReason() != mesos.TaskStatus_REASON_RECONCILIATION {
		t.Fatalf("status is %v", got)
	}
}

func TestDisconnectedAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	kept, id := r.subscribe(framework("checkpointing"))
	loose := framework("loose", partitionAware)
	loose.Checkpoint = nil
	lost, looseID := r.subscribe(loose)
	r.call(id, kept, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.call(looseID, lost, accepting([]string{r.mustOffer(looseID, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	offer := r.mustOffer(id, "*", agent, "cpus:1;mem:64")
	r.step(AgentGone{Conn: conn})
	if s := r.lastStatus(lost); s.GetState() != mesos.TaskState_TASK_LOST || s.GetReason() != mesos.TaskStatus_REASON_AGENT_DISCONNECTED {
		t.Fatalf("status is %v", s)
	}
	events := r.streams[kept]
	if events[len(events)-1].GetRescind().GetOfferId().GetValue() != offer || r.m.State().Task(id, "t") == nil {
		t.Fatalf("events are %v", r.types(kept))
	}
	// Kills and acknowledgements that can't be sent now must be sent when the agent is back.
	r.call(id, kept, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: taskID("t")}})
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{
		linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1), linkTask(looseID, "t", agent, mesos.TaskState_TASK_RUNNING, 2),
	}))
	var kills, acks []string
	for _, m := range r.links[c] {
		if k := m.GetKillTask(); k != nil {
			kills = append(kills, k.GetFrameworkId())
		}
		if a := m.GetAcknowledge(); a != nil {
			acks = append(acks, a.GetFrameworkId())
		}
	}
	slices.Sort(kills)
	if !slices.Equal(kills, []string{id, looseID}) || !slices.Equal(acks, []string{looseID}) {
		t.Fatalf("kills are %v, acknowledgements %v", kills, acks)
	}
	before := len(r.statuses(lost))
	r.say(c, update(looseID, agent, "t", 3, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	if len(r.statuses(lost)) != before || r.links[c][len(r.links[c])-1].GetAcknowledge().GetFrameworkId() != looseID {
		t.Fatalf("the end of a lost task was sent again: %v", r.statuses(lost))
	}
}

func TestDisconnectedAgentStaysAway(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.step(AgentGone{Conn: conn})
	r.advance(10*time.Minute - time.Second)
	if r.m.State().Agent(agent) == nil {
		t.Fatal("the agent became unreachable too early")
	}
	r.step(AuthorizerDown{})
	r.advance(time.Hour)
	r.step(AuthorizerReady{})
	if r.m.State().Agent(agent) == nil {
		t.Fatal("the agent became unreachable while the authorizer was down")
	}
	r.advance(2 * time.Second)
	if _, unreachable := r.reg.Unreachable[agent]; !unreachable || r.m.State().Agent(agent) != nil {
		t.Fatal("the agent did not become unreachable")
	}
}

// A KILL can get lost if the connection is broken and nobody has noticed yet, so the master must repeat it.
func TestKillIsRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_KILL.Enum(), Kill: &scheduler.Call_Kill{TaskId: taskID("t")}})
	for range 2 {
		r.step(AgentGone{Conn: conn})
		conn = r.connect("instance-h1")
		r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}))
		kills := 0
		for _, m := range r.links[conn] {
			if m.GetKillTask().GetTaskId() == "t" {
				kills++
			}
		}
		if kills != 1 {
			t.Errorf("got %d KILLs after reregistering, want 1", kills)
		}
	}
}

func TestReturningAgentLacksTasks(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	for n, task := range []string{"never-came", "ran", "ended"} {
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command(task, agent, "cpus:1;mem:64")))
		switch task {
		case "ran":
			r.say(conn, update(id, agent, task, n, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
		case "ended":
			r.say(conn, update(id, agent, task, n, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FINISHED))
		}
	}
	// The new connection arrives before the master notices the end of the old one.
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), nil))
	if !r.cut[conn] {
		t.Fatal("the old connection is still open")
	}
	got := map[string]string{}
	for _, s := range r.statuses(stream)[2:] {
		got[s.GetTaskId().GetValue()] = s.GetState().String()
	}
	if len(got) != 3 || got["never-came"] != "TASK_DROPPED" || got["ran"] != "TASK_GONE" || got["ended"] != "TASK_FINISHED" {
		t.Fatalf("states are %v", got)
	}
	r.step(AgentGone{Conn: conn})
	if !r.m.State().Agent(agent).Connected {
		t.Fatal("the end of the old connection disconnected the agent")
	}
	// The same registration again, on the same connection, changes nothing.
	n := len(r.streams[stream])
	r.say(c, registering(agentInfo(agent, "h1"), nil))
	if len(r.streams[stream]) != n || r.registered(c) != agent {
		t.Fatalf("events are %v", r.types(stream))
	}
}

func TestUnregister(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.say(conn, &linkv1.Unregister{})
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_GONE || s.GetReason() != mesos.TaskStatus_REASON_AGENT_REMOVED {
		t.Fatalf("status is %v", s)
	}
	if len(r.reg.Agents) != 0 || r.m.State().Agent(agent) != nil || !r.cut[conn] {
		t.Fatal("the agent is still there")
	}
	if n := r.m.State().counters.Get("slave_removals/reason_unregistered"); n != 1 {
		t.Fatalf("slave_removals/reason_unregistered = %d, want 1", n)
	}
}

func TestMasterFailover(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	_, silent := r.agent("h2")
	_, late := r.agent("h3")
	stream, id := r.subscribe(framework("x", partitionAware))
	task := r.launchProven(id, stream, conn, agent, "t")
	r.step(EpochEnded{})
	if !r.ended[stream] || r.m.Step(r.now, Started{}) != nil {
		t.Fatal("the old master is still active")
	}
	r.cfg.ID, r.cfg.Epoch = "next", testEpoch+1
	r.reg.Gone["gone"] = testStart
	r.elect()
	info := withID(framework("x", partitionAware), id)
	stream, _ = r.subscribe(info)
	// The master must not send states that it doesn't know yet.
	r.reconcileOne(stream, id, "t", agent)
	r.reconcileOne(stream, id, "t", "")
	if got := r.statuses(stream); len(got) != 0 {
		t.Fatalf("statuses are %v", got)
	}
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{task}, info))
	r.reconcileOne(stream, id, "t", "")
	if got := r.statuses(stream); len(got) != 1 || got[0].GetState() != mesos.TaskState_TASK_RUNNING {
		t.Fatalf("statuses are %v", got)
	}
	var lateConn ConnID
	for i := range 41 {
		r.advance(15 * time.Second)
		r.say(c, &linkv1.Pong{Number: r.m.pings[agent].latest})
		if i == 20 {
			lateConn = r.connect("instance-h3")
			r.say(lateConn, registering(agentInfo(late, "h3"), nil))
		}
		if lateConn != "" {
			r.say(lateConn, &linkv1.Pong{Number: r.m.pings[late].latest})
		}
	}
	if _, unreachable := r.reg.Unreachable[silent]; !unreachable || len(r.reg.Unreachable) != 1 {
		t.Fatalf("unreachable are %v", r.reg.Unreachable)
	}
	for _, c := range []struct {
		agent string
		want  mesos.TaskState
	}{
		{silent, mesos.TaskState_TASK_UNREACHABLE}, {"gone", mesos.TaskState_TASK_GONE_BY_OPERATOR},
		{late, mesos.TaskState_TASK_GONE}, {"nowhere", mesos.TaskState_TASK_UNKNOWN},
	} {
		r.reconcileOne(stream, id, "other", c.agent)
		if got := r.lastStatus(stream).GetState(); got != c.want {
			t.Fatalf("task on agent %s is %s, want %s", c.agent, got, c.want)
		}
	}
}

func TestTeardownWhileAgentDisconnected(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	info := framework("x")
	stream, id := r.subscribe(info)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.step(AgentGone{Conn: conn})
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
	if !r.ended[stream] || r.types(stream)[len(r.types(stream))-1] == "ERROR" {
		t.Fatalf("events are %v", r.types(stream))
	}
	done := slices.Collect(r.m.State().CompletedTasks(id))
	if len(done) != 1 || done[0].State != mesos.TaskState_TASK_KILLED || r.m.State().Agent(agent).Free.Amount("cpus") != 7000 {
		t.Fatalf("completed tasks are %v", done)
	}
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}, withID(info, id)))
	shut := false
	for _, m := range r.links[c] {
		shut = shut || m.GetShutdownFramework().GetFrameworkId() == id
	}
	if !shut || r.m.State().Framework(id) != nil {
		t.Fatalf("the agent was told %v", r.links[c])
	}
	r.say(c, update(id, agent, "t", 2, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	if r.links[c][len(r.links[c])-1].GetAcknowledge() == nil {
		t.Fatal("the last update was not acknowledged")
	}
}

func TestRegistrationDuringCommit(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	offer := r.mustOffer(id, "*", agent, "cpus:1;mem:64")
	r.held = true
	// The agent reregisters with more resources, and the registry doesn't have them yet. Messages sent to it
	// now would be lost.
	info := agentInfo(agent, "h1")
	info.Resources[0].Scalar.Value = proto.Float64(16)
	c := r.connect("instance-h1")
	r.say(c, registering(info, nil))
	r.call(id, stream, accepting([]string{offer}, command("t", agent, "cpus:1;mem:64")))
	if s := r.lastStatus(stream); s.GetReason() != mesos.TaskStatus_REASON_INVALID_OFFERS {
		t.Fatalf("status is %v", s)
	}
	// The agent doesn't wait, and registers again.
	r.step(AgentGone{Conn: c})
	c = r.connect("instance-h1")
	r.say(c, registering(info, nil))
	if len(r.commits) != 1 || len(r.links[c]) != 0 {
		t.Fatalf("%d commits are pending, want 1", len(r.commits))
	}
	r.settle()
	if a := r.m.State().Agent(agent); r.registered(c) != agent || !a.Connected || a.Free.Amount("cpus") != 16000 || a.Conn != c {
		t.Fatalf("agent is %+v", a)
	}
}

func TestRegistrationWhileBecomingUnreachable(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.held = true
	r.advance(76 * time.Second)
	if _, refused := r.offer(id, "*", agent, "cpus:1"); refused != "The agent is being removed" {
		t.Fatalf("refused %q", refused)
	}
	r.reconcileOne(stream, id, "other", agent)
	if n := len(r.statuses(stream)); n != 0 {
		t.Fatalf("%d statuses were sent before the commit", n)
	}
	// The agent reregisters at this very moment. It still becomes unreachable, and is then readmitted.
	r.step(AgentGone{Conn: conn})
	c := r.connect("instance-h1")
	r.say(c, registering(agentInfo(agent, "h1"), []*linkv1.Task{linkTask(id, "t", agent, mesos.TaskState_TASK_RUNNING, 1)}))
	r.settle()
	var states []string
	for _, s := range r.statuses(stream) {
		states = append(states, s.GetState().String())
	}
	if !slices.Equal(states, []string{"TASK_UNREACHABLE", "TASK_RUNNING"}) || r.registered(c) != agent {
		t.Fatalf("states are %v", states)
	}
	if _, still := r.reg.Unreachable[agent]; still {
		t.Fatal("the agent is still unreachable in the registry")
	}
}

func TestPingsDontChangeTheState(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	before := r.m.State()
	r.advance(15 * time.Second)
	r.say(conn, &linkv1.Pong{Number: r.m.pings[agent].latest})
	if n := r.m.pings[agent].latest; n != 2 || r.m.State() != before {
		t.Fatalf("after %d pings, there is a new state", n)
	}
}

// TestAgentCannotEndTasksOfOthers lets an agent claim a task of another one after the master has failed over.
func TestAgentCannotEndTasksOfOthers(t *testing.T) {
	t.Parallel()
	for _, state := range []mesos.TaskState{mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_FINISHED} {
		r := newRig(t)
		_, real := r.agent("h1")
		_, other := r.agent("h2")
		_, id := r.subscribe(framework("x", partitionAware))
		info := r.m.State().Framework(id).Info()
		r.cfg.ID, r.cfg.Epoch = "next", testEpoch+1
		r.elect()
		stream, _ := r.subscribe(info)

		liar := r.connect("instance-h2")
		r.say(liar, registering(agentInfo(other, "h2"), []*linkv1.Task{linkTask(id, "t", other, state, 1)}, info))
		r.call(id, stream, acking(other, "t", 1))
		honest := r.connect("instance-h1")
		r.say(honest, registering(agentInfo(real, "h1"), []*linkv1.Task{linkTask(id, "t", real, mesos.TaskState_TASK_RUNNING, 2)}, info))
		r.say(honest, update(id, real, "t", 3, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
		for _, msg := range r.links[honest] {
			if msg.GetKillTask() != nil || msg.GetShutdownFramework() != nil {
				t.Fatalf("the task on the other agent is %s: the master sent %v", state, msg)
			}
		}
		// The task's resources stay in use, and the framework gets offers of the rest.
		if got := r.m.State().Agent(real).Free.Amount("cpus"); got != 7000 {
			t.Fatalf("%s cpus are free", got)
		}
		r.mustOffer(id, "*", real, "cpus:7")
	}
}
