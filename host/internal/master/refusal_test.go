package master

import (
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

func (r *rig) wantOffered(want bool, framework, agent, when string) {
	r.t.Helper()
	if _, refused := r.offer(framework, "*", agent, "cpus:0.1"); (refused == "") != want {
		r.t.Fatalf("%s: the answer to a proposal is %q", when, refused)
	}
}

// An agent's resources aren't offered while the agent refuses tasks or is deactivated.
func TestRefusingAgentIsNotOffered(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, f := r.subscribe(framework("f"))
	c, id := r.agent("a")
	r.wantOffered(true, f, id, "at first")
	r.say(c, &linkv1.RefusalChanged{Reason: strings.Repeat("full ", 1000)})
	if got := r.types(stream); !slices.Contains(got, "RESCIND") {
		t.Errorf("the framework got %v", got)
	}
	if why := r.m.State().Agent(id).Refusal(); !strings.HasPrefix(why, "full") || len(why) > 2*maxRefusalText {
		t.Errorf("the reason is %q", why)
	}
	r.wantOffered(false, f, id, "while it refuses")

	r.step(DeactivateAgent{Agent: id})
	r.step(ReactivateAgent{Agent: id})
	r.wantOffered(false, f, id, "after a reactivation")
	r.step(DeactivateAgent{Agent: id})
	r.say(c, &linkv1.RefusalChanged{})
	r.wantOffered(false, f, id, "while it's deactivated")
	r.step(ReactivateAgent{Agent: id})
	r.wantOffered(true, f, id, "in the end")
}

// An agent repeats in each registration whether it refuses tasks, so a new leader finds out too.
func TestRefusalInRegistration(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, f := r.subscribe(framework("f"))
	c, id := r.agent("a")
	reconnect := func(refusal string) {
		r.step(AgentGone{Conn: c})
		c = r.connect("instance-a")
		registration := registering(agentInfo(id, "a"), nil)
		registration.Refusal = refusal
		r.say(c, registration)
	}
	reconnect("full")
	r.wantOffered(false, f, id, "after it has returned full")
	reconnect("")
	r.wantOffered(true, f, id, "after it has returned with room")

	r.failOver()
	_, f = r.subscribe(framework("g"))
	reconnect("full")
	r.wantOffered(false, f, id, "after a failover")
	r.step(ApplyOperation{Agent: id, Operation: reserving("", reservedFor("cpus:0.1", "operator", "eng")), Principal: "operator", Reply: 1})
	if len(r.ordered(c)) != 1 {
		t.Error("the agent didn't get an operator's operation")
	}
	r.say(c, &linkv1.RefusalChanged{})
	r.wantOffered(true, f, id, "in the end")
}
