package master

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// connectAs opens a connection for an agent with the given certificate.
func (r *rig) connectAs(certificate, instance string) ConnID {
	r.t.Helper()
	c := r.connect(instance)
	r.step(AgentGone{Conn: c})
	r.step(AgentConnected{Conn: c, Principal: certificate, Hello: &linkv1.Hello{Instance: instance}})
	return c
}

// refusal returns why an agent was refused, or "" if that isn't the last message on the connection.
func (r *rig) refusal(c ConnID) string {
	r.t.Helper()
	if len(r.links[c]) == 0 {
		return ""
	}
	return r.links[c][len(r.links[c])-1].GetRefused().GetReason()
}

// An agent can't take another one's place, whether it names the id, the work directory or the address.
func TestAgentKeepsItsCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	own := r.connectAs("one", "instance-h1")
	r.say(own, registering(agentInfo("", "h1"), nil))
	id := r.registered(own)
	steal := func(stage string, names ...string) {
		t.Helper()
		for _, as := range names {
			thief := r.connectAs("two", "instance-h1")
			r.say(thief, registering(agentInfo(as, "h1"), nil))
			if why := r.refusal(thief); as != "" && !strings.Contains(why, `the certificate of "one"`) {
				t.Errorf("%s: agent that claims %q: reason = %q", stage, as, why)
			} else if as == "" && why == "" && r.registered(thief) == id {
				t.Errorf("%s: the work directory's id was enough to take the agent's place", stage)
			}
			r.step(AgentGone{Conn: thief})
		}
	}
	steal("connected", id, "")
	r.step(AgentGone{Conn: own})
	steal("disconnected", id, "")
	if a := r.m.State().Agent(id); a == nil || a.Principal != "one" {
		t.Errorf("an agent with the same address and another certificate replaced the agent: %+v", a)
	}
	r.elect()
	steal("after the master's restart", id)
	r.advance(r.cfg.ReregisterTimeout + r.cfg.ReregisterTimeout)
	steal("unreachable", id)
	own = r.connectAs("one", "instance-h1")
	r.say(own, registering(agentInfo(id, "h1"), nil))
	if got := r.registered(own); got != id {
		t.Errorf("the agent reregistered as %s, want %s", got, id)
	}
}

// An agent that registered without a certificate can get one, but nobody else's certificate is enough to take its place.
func TestAgentGetsACertificate(t *testing.T) {
	t.Parallel()
	for stage, prepare := range map[string]func(*rig){
		"connected":                  func(*rig) {},
		"after the master's restart": func(r *rig) { r.elect() },
		"unreachable":                func(r *rig) { r.advance(80 * time.Second) },
	} {
		r := newRig(t)
		_, id := r.agent("h1")
		prepare(r)
		thief := r.connectAs("thief", "instance-thief")
		r.say(thief, registering(agentInfo(id, "h1"), nil))
		if why := r.refusal(thief); !strings.Contains(why, `only return with one for "h1"`) {
			t.Errorf("%s: reason = %q", stage, why)
		}
		r.step(AgentGone{Conn: thief})
		own := r.connectAs("h1", "instance-h1")
		r.say(own, registering(agentInfo(id, "h1"), nil))
		if got := r.registered(own); got != id {
			t.Errorf("%s: the agent reregistered as %q, want %q: %s", stage, got, id, r.refusal(own))
		}
	}
}

// Without the hostname of a lost agent, no certificate is enough.
func TestLostAgentWithoutCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, id := r.agent("h1")
	r.advance(80 * time.Second) // without an answer to a ping
	r.elect()
	thief := r.connectAs("h1", "instance-thief")
	r.say(thief, registering(agentInfo(id, "h1"), nil))
	if why := r.refusal(thief); !strings.Contains(why, "was lost") {
		t.Errorf("reason = %q", why)
	}
	r.step(AgentGone{Conn: thief})
	own := r.connectAs("", "instance-h1")
	r.say(own, registering(agentInfo(id, "h1"), nil))
	if got := r.registered(own); got != id {
		t.Errorf("the agent reregistered as %q, want %q: %s", got, id, r.refusal(own))
	}
}

// An agent may register with an id that the master hasn't assigned yet. The master must not assign it to another agent.
func TestClaimedAgentIDIsNotReused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	stream, f := r.subscribe(framework("x"))
	next := testMaster + "-S0"
	thief := r.connectAs("thief", "instance-thief")
	r.say(thief, registering(agentInfo(next, "thief"), nil))
	if got := r.registered(thief); got != next {
		t.Fatalf("the thief is registered as %s", got)
	}
	r.call(f, stream, accepting([]string{r.mustOffer(f, "*", next, "cpus:1")}, command("t", next, "cpus:1")))
	own := r.connectAs("own", "instance-own")
	r.say(own, registering(agentInfo("", "own"), nil))
	if got := r.registered(own); got == next {
		t.Errorf("two agents have the id %s", got)
	}
	r.say(thief, update(f, next, "t", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	if got := r.lastStatus(stream).GetState(); got != mesos.TaskState_TASK_FINISHED {
		t.Errorf("the task's last state is %s", got)
	}
}

// An agent can't send updates for another agent's tasks.
func TestAgentCannotUpdateForAnother(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, id := r.agent("h1")
	stream, f := r.subscribe(framework("x"))
	status := &mesos.TaskStatus{TaskId: &mesos.TaskID{Value: new(string)}, State: mesos.TaskState_TASK_RUNNING.Enum(), AgentId: agentID("another")}
	*status.TaskId.Value = "t"
	r.say(conn, &linkv1.StatusUpdate{FrameworkId: f, Status: encode(status), Uuid: make([]byte, 16)})
	if got := r.lastStatus(stream).GetAgentId().GetValue(); got != id {
		t.Errorf("status names agent %q, want the sender", got)
	}
}

// An agent can't take over the tasks of one that is unreachable, nor tell how they ended.
func TestTasksComeBackOnlyWithTheirAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64")}, command("t", agent, "cpus:1;mem:64")))
	r.advance(80 * time.Second)
	told := len(r.statuses(stream))
	thief := r.connectAs("thief", "instance-thief")
	r.say(thief, registering(agentInfo("", "thief"), []*linkv1.Task{linkTask(id, "t", "S", mesos.TaskState_TASK_RUNNING, 1)}))
	r.say(thief, update(id, r.registered(thief), "t", 2, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	if all := r.statuses(stream); len(all) != told {
		t.Errorf("the framework is told %v", all[told:])
	}
	r.comesBack(stream, id, agent)
}

func TestAgentWithALongDescriptionIsRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	c := r.connect("instance")
	r.say(c, registering(agentInfo("", strings.Repeat("h", linkv1.MaxDescription)), nil))
	if why := r.refusal(c); !strings.Contains(why, "offers have room") {
		t.Errorf("reason = %q", why)
	}
}
