package master

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// launchX launches the task "x".
func (r *rig) launchX(stream StreamID, id, agent, uses string) {
	r.t.Helper()
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, uses)}, command("x", agent, uses)))
}

func (r *rig) wasToldToKill(c ConnID) bool {
	return slices.ContainsFunc(r.links[c], func(msg *linkv1.ToAgent) bool { return msg.GetKillTask() != nil })
}

// A task without checkpointing is lost when its agent disconnects, and killed when the agent is back. Until it ends, it has its resources and its ID.
func TestLostTaskCountsUntilItEnds(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	info := of("mallory", "")
	info.Checkpoint = new(false)
	stream, id := r.subscribe(info)
	r.launchX(stream, id, agent, "cpus:6")
	report := r.reportOf(conn, agent, "h1", withID(info, id))
	for n := range 2 {
		conn = r.connect("instance-h1")
		r.say(conn, report)
		if used := r.m.State().Agent(agent).Used(); used.Amount("cpus").Float() != 6 || !r.wasToldToKill(conn) {
			t.Errorf("after registration %d, the master counts %q; killed: %t", n, used, r.wasToldToKill(conn))
		}
		r.launchX(stream, id, agent, "cpus:1")
	}
	r.say(conn, update(id, agent, "x", 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	if r.launchX(stream, id, agent, "cpus:8"); r.m.State().Task(id, "x") == nil {
		t.Errorf("the ID is still taken: %v", r.lastStatus(stream))
	}
}

// While a large task is unreachable and forgotten, its ID is used on another agent. Its own agent returns, misses the kill, and gets a small task
// with that ID, which it ignores.
func TestSmallTaskCannotStandInForLargeOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret, func(c *Config) { c.MaxUnreachableTasks = -1 })
	connA, a := r.agent("h1")
	stream, id := r.subscribe(of("mallory", ""))
	r.launchX(stream, id, a, "cpus:6")
	report := r.reportOf(connA, a, "h1", of("mallory", id))
	r.step(AgentGone{Conn: connA})
	r.advance(r.m.cfg.ReregisterTimeout)
	connB, b := r.agent("h2")
	r.launchX(stream, id, b, "cpus:1")
	r.say(r.connect("instance-h1"), report)
	r.say(connB, update(id, b, "x", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	r.call(id, stream, acking(b, "x", 1))
	r.launchX(stream, id, a, "cpus:1")
	connA = r.connect("instance-h1")
	r.say(connA, report)
	if used := r.m.State().Agent(a).Used(); used.Amount("cpus").Float() != 6 || !r.wasToldToKill(connA) {
		t.Errorf("the master counts %q; killed: %t", used, r.wasToldToKill(connA))
	}
}

// If an agent runs a different task with the same ID, the master counts the one that is running.
func TestReportedTaskMustBeTheLaunchedOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(of("mallory", ""))
	r.launchX(stream, id, agent, "cpus:0.1")
	other := linkTask(id, "x", agent, mesos.TaskState_TASK_RUNNING, 1)
	conn := r.connect("instance-h1")
	r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{other}, of("mallory", id)))
	if used := r.m.State().Agent(agent).Used(); used.Amount("cpus").Float() != 1 || !r.wasToldToKill(conn) {
		t.Errorf("the master counts %q; killed: %t", used, r.wasToldToKill(conn))
	}
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_LOST {
		t.Errorf("the framework got %v", s)
	}
}

func TestUnreachableTaskWithReusedIDReturns(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x", partitionAware))
	r.launchX(stream, id, agent, "cpus:1")
	r.say(conn, update(id, agent, "x", 1, mesos.TaskState_TASK_FINISHED, mesos.TaskState_TASK_FINISHED))
	r.call(id, stream, acking(agent, "x", 1))
	r.links[conn] = nil
	r.launchX(stream, id, agent, "cpus:2")
	report := r.reportOf(conn, agent, "h1", r.m.State().Framework(id).Info())
	r.step(AgentGone{Conn: conn})
	r.advance(r.m.cfg.ReregisterTimeout)
	conn = r.connect("instance-h1")
	if r.say(conn, report); r.wasToldToKill(conn) || r.lastStatus(stream).GetState() != mesos.TaskState_TASK_RUNNING {
		t.Errorf("killed: %t; the framework got %v", r.wasToldToKill(conn), r.lastStatus(stream))
	}
}

// Two agents report the same task ID after a failover, so the second task becomes an orphan.
func TestDisputedTaskEndsWithItsFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, a := r.agent("h1")
	_, b := r.agent("h2")
	_, id := r.subscribe(of("web", ""))
	r.failOver()
	var conns []ConnID
	for _, on := range []struct{ agent, host string }{{a, "h1"}, {b, "h2"}} {
		c, task := r.connect("instance-"+on.host), linkTask(id, "x", on.agent, mesos.TaskState_TASK_RUNNING, 1)
		r.say(c, registering(agentInfo(on.agent, on.host), []*linkv1.Task{task}, of("web", id)))
		conns = append(conns, c)
	}
	r.step(Teardown{Framework: id})
	for _, c := range conns {
		if last := r.links[c][len(r.links[c])-1]; last.GetShutdownFramework() == nil {
			t.Errorf("the last message on %s is %v", c, last)
		}
	}
}
