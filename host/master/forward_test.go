package master

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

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
