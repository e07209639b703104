package master

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Agents may have updates of tasks that the master doesn't know, so their acknowledgements are sent on. But a client can't
// send an agent whatever it likes. A SHUTDOWN is never dropped on its way, so made-up IDs could fill the agent's queue.
func TestIDsThatNothingCanHaveAreNotSentToAgents(t *testing.T) {
	t.Parallel()
	for id, sent := range map[string]int{"unknown": 1, strings.Repeat("x", 256): 0, "../x": 0} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		stream, framework := r.subscribe(framework("x"))
		r.call(framework, stream, accepting([]string{r.mustOffer(framework, "*", agent, "cpus:1;mem:32")}, command("t", agent, "cpus:1;mem:32")))
		r.say(conn, update(framework, agent, "unknown", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
		before := len(r.links[conn])
		r.call(framework, stream, acking(agent, id, 1))
		r.call(framework, stream, &scheduler.Call{Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{
			AgentId: &mesos.AgentID{Value: proto.String(agent)}, ExecutorId: &mesos.ExecutorID{Value: proto.String(id)},
		}})
		if got := len(r.links[conn]) - before; got != sent {
			t.Errorf("%.9s: the agent got %d messages, want %d", id, got, sent)
		}
	}
}

func TestShutdownIsSentOnlyForWhatTheAgentHas(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	_, other := r.agent("h2")
	stream, id := r.subscribe(framework("x"))
	const all = "cpus:1;mem:256;disk:100"
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, all)}, command("here", agent, all)))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", other, all)}, command("there", other, all)))
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, all)}, grouping("e", command("member", agent, "cpus:0.1"))))
	for executor, sent := range map[string]int{"here": 1, "e": 1, "there": 0, "unknown": 0} {
		before := len(r.links[conn])
		r.call(id, stream, &scheduler.Call{Type: scheduler.Call_SHUTDOWN.Enum(), Shutdown: &scheduler.Call_Shutdown{
			AgentId: agentID(agent), ExecutorId: &mesos.ExecutorID{Value: &executor},
		}})
		if got := len(r.links[conn]) - before; got != sent {
			t.Errorf("%s: the agent got %d messages, want %d", executor, got, sent)
		}
	}
}

// forwarded sends a call three times, and returns how many messages the agent gets.
func (r *rig) forwarded(conn ConnID, framework string, stream StreamID, call *scheduler.Call) int {
	before := len(r.links[conn])
	for range 3 {
		r.call(framework, stream, call)
	}
	return len(r.links[conn]) - before
}

func TestAgentsGetOneAcknowledgementForEachUpdate(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"known", "unknown"} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		stream, id := r.subscribe(framework("x"))
		othersStream, other := r.subscribe(framework("y"))
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:32")}, command("known", agent, "cpus:1;mem:32")))
		if got := r.forwarded(conn, id, stream, acking(agent, task, 1)); got != 0 {
			t.Errorf("%s: the agent got %d made-up acknowledgements", task, got)
		}
		for range 2 { // the first acknowledgement gets lost
			r.say(conn, update(id, agent, task, 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
			if got := r.forwarded(conn, other, othersStream, acking(agent, task, 1)); got != 0 {
				t.Errorf("%s: the agent got %d acknowledgements of another framework", task, got)
			}
			if got := r.forwarded(conn, id, stream, acking(agent, task, 1)); got != 1 {
				t.Errorf("%s: the agent got %d acknowledgements, want 1", task, got)
			}
		}
	}
}

// The update itself went to an earlier connection, or to an earlier master.
func TestReportedUpdatesCanBeAcknowledged(t *testing.T) {
	t.Parallel()
	for _, failover := range []bool{false, true} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		info := framework("x")
		info.Checkpoint = proto.Bool(true)
		stream, id := r.subscribe(info)
		info = proto.CloneOf(info)
		info.Id = &mesos.FrameworkID{Value: &id}
		task := command("t", agent, "cpus:1;mem:32")
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:32")}, task))
		r.say(conn, update(id, agent, "t", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING))
		r.call(id, stream, acking(agent, "t", 1)) // it gets lost
		r.step(AgentGone{Conn: conn})
		if failover {
			r.elect()
			stream, _ = r.subscribe(proto.CloneOf(info))
		}
		conn = r.connect("instance-h1")
		running := int32(mesos.TaskState_TASK_RUNNING)
		r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{{
			FrameworkId: id, TaskInfo: encode(task), LatestState: running, StatusUpdateState: running, StatusUpdateUuid: uuidOf(1),
		}}, info))
		if got := r.forwarded(conn, id, stream, acking(agent, "t", 1)); got != 1 {
			t.Errorf("failover %t: the agent got %d acknowledgements, want 1", failover, got)
		}
	}
}
