package master

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/task/runas"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An agent without the ImageUsers capability would run the task as root on the machine, so the master must reject the task.
func TestUserNamespaceNeedsTheAgentsCapability(t *testing.T) {
	t.Parallel()
	for capability, launched := range map[string]bool{linkv1.ClusterImages: false, linkv1.ImageUsers: true} {
		r := newRig(t)
		r.step(AgentConnected{Conn: "c", Hello: &linkv1.Hello{Instance: "i", Capabilities: []string{capability}}})
		r.say("c", registering(agentInfo("", "h"), nil))
		agent := r.registered("c")
		stream, id := r.subscribe(framework("x"))
		task := command("t", agent, "cpus:0.1")
		r.step(Call{
			Framework: id, Stream: stream, Call: accepting([]string{r.mustOffer(id, "*", agent, "cpus:1")}, task),
			Trusted: map[*mesos.TaskInfo]runas.Trusts{task: 1 << containerizer.InNamespace},
		})
		if used := r.m.State().Agent(agent).Used(); used.IsEmpty() == launched {
			t.Fatalf("with %s, the agent uses %q; statuses: %v", capability, used, r.statuses(stream))
		}
		if !launched && !strings.Contains(r.lastStatus(stream).GetMessage(), "can't give it a user namespace") {
			t.Errorf("the status is %v", r.lastStatus(stream))
		}
	}
}
