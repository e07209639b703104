package master

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func (r *rig) markGone(agent string, id ReplyID) Reply {
	r.t.Helper()
	r.step(MarkAgentGone{Agent: agent, Principal: "ops", Reply: id})
	return r.replies[id]
}

func TestMarkAgentGone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	_, other := r.agent("h2")
	aware, a := r.subscribe(framework("x", partitionAware))
	old, b := r.subscribe(framework("y"))
	r.call(a, aware, accepting([]string{r.mustOffer(a, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.call(b, old, accepting([]string{r.mustOffer(b, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.call(a, aware, accepting([]string{r.mustOffer(a, "*", other, "cpus:1;mem:64")}, command("stays", other, "cpus:1;mem:64")))
	if got := r.markGone("nope", 1000); got.Code != ReplyNotFound || got.Message != "Agent 'nope' not found" {
		t.Errorf("unknown agent: got %+v", got)
	}

	r.held = true
	r.step(MarkAgentGone{Agent: agent, Reply: 1001})
	if _, replied := r.replies[1001]; replied || r.m.State().Agent(agent) == nil {
		t.Fatal("the agent is gone before the change is committed")
	}
	r.settle()
	if got := r.replies[1001]; got.Code != ReplyOK {
		t.Errorf("got %+v", got)
	}
	for stream, want := range map[StreamID]mesos.TaskState{aware: mesos.TaskState_TASK_GONE_BY_OPERATOR, old: mesos.TaskState_TASK_LOST} {
		if s := r.lastStatus(stream); s.GetState() != want || s.GetTaskId().GetValue() != "t" || s.GetReason() != mesos.TaskStatus_REASON_AGENT_REMOVED {
			t.Errorf("got status %v, want %s", s, want)
		}
	}
	told := r.links[conn][len(r.links[conn])-1].GetRefused()
	if !told.GetShutdown() || !r.cut[conn] || r.m.State().Agent(agent) != nil || r.m.State().Task(a, "stays") == nil {
		t.Errorf("the agent was told %v, want a shutdown; only its own tasks may end", told)
	}
	if _, gone := r.reg.Gone[agent]; !gone || len(r.reg.Agents) != 1 {
		t.Errorf("the registry has %+v", r.reg)
	}
	if got := r.markGone(agent, 1002); got.Code != ReplyOK {
		t.Errorf("the second time: got %+v", got)
	}
	back := r.connect("instance-h1")
	r.say(back, registering(agentInfo(agent, "h1"), nil))
	if told := r.links[back][0].GetRefused(); !told.GetShutdown() || r.m.State().Agent(agent) != nil {
		t.Errorf("the returning agent was told %v, want a shutdown", told)
	}
}

// An operator gives up most agents after their machine has failed, so they aren't registered any more.
func TestMarkUnreachableAndRecoveredAgentsGone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	alive, recovered := r.agent("h2")
	info := framework("x", partitionAware)
	stream, id := r.subscribe(info)
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.step(AgentGone{Conn: conn})
	for r.m.State().Agent(agent) != nil {
		r.advance(15 * time.Second)
		r.say(alive, &linkv1.Pong{Number: r.m.pings[recovered].latest})
	}
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_UNREACHABLE {
		t.Fatalf("status is %v", s)
	}
	if got := r.markGone(agent, 1000); got.Code != ReplyOK {
		t.Errorf("unreachable agent: got %+v", got)
	}
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_GONE_BY_OPERATOR || r.m.State().UnreachableTask(id, "t") != nil {
		t.Errorf("got status %v, want TASK_GONE_BY_OPERATOR", s)
	}
	r.step(EpochEnded{})
	r.cfg.ID, r.cfg.Epoch = "next", testEpoch+1
	r.elect()
	if got := r.markGone(recovered, 1000); got.Code != ReplyOK || len(r.reg.Agents) != 0 {
		t.Errorf("recovered agent: got %+v, and the registry has %v", got, r.reg.Agents)
	}
	stream, _ = r.subscribe(withID(info, id))
	r.reconcileOne(stream, id, "t", recovered)
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_GONE_BY_OPERATOR {
		t.Errorf("reconciliation: got status %v, want TASK_GONE_BY_OPERATOR", s)
	}
}

// An agent that registers while it is being marked gone is refused.
func TestRegistrationWhileBecomingGone(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	r.step(AgentGone{Conn: conn})
	r.held = true
	r.step(MarkAgentGone{Agent: agent, Reply: 1000})
	back := r.connect("instance-h1")
	r.say(back, registering(agentInfo(agent, "h1"), []*linkv1.Task{}))
	r.settle()
	if told := r.links[back]; len(told) != 1 || !told[0].GetRefused().GetShutdown() || r.m.State().Agent(agent) != nil {
		t.Errorf("the agent was told %v, want a shutdown", told)
	}
}
