package master

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// However many tasks a tenant tries to launch, the agent can still report them.
func TestTenantCannotLockAgentOut(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxAgentBytes = 400 << 10 })
	conn := r.connectAs("remote", "i")
	r.say(conn, registering(agentInfo("", "h1"), nil))
	agent := r.registered(conn)
	stream, id := r.subscribe(framework("x"))
	for n := range 100 {
		r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, command(fmt.Sprint(n), agent, "mem:1")))
	}
	var tasks []*linkv1.Task
	for task := range r.m.State().Tasks(id) {
		tasks = append(tasks, &linkv1.Task{FrameworkId: id, TaskInfo: task.Encoded, LatestState: int32(mesos.TaskState_TASK_STAGING)})
	}
	if why := r.lastStatus(stream).GetMessage(); len(tasks) < 20 || !strings.Contains(why, "too many or too large tasks") {
		t.Fatalf("%d tasks were launched; the last status says %q", len(tasks), why)
	}
	conn = r.connectAs("remote", "i")
	r.say(conn, registering(agentInfo(agent, "h1"), tasks, withID(framework("x"), id)))
	r.registered(conn)

	r.markGone(agent, 1)
	if l := r.m.launched; len(l.ofTenant)+len(l.onPeer) > 0 {
		t.Errorf("without tasks, the master still counts %v", l)
	}
}

// The tasks of a removed framework count until the agent has ended them.
func TestTeardownMakesNoRoom(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.MaxAgentBytes = 300 << 10 })
	conn := r.connectAs("remote", "i")
	r.say(conn, registering(agentInfo("", "h1"), nil))
	agent := r.registered(conn)
	flood := func() (launched int) {
		stream, id := r.subscribe(framework("x"))
		for n := range 100 {
			r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "mem:1")}, command(fmt.Sprint(n), agent, "mem:1")))
		}
		launched = r.m.tasksOn.size(agent)
		r.step(Teardown{Framework: id})
		r.settle()
		return launched
	}
	first := flood()
	if second := flood(); first == 0 || second > 0 {
		t.Fatalf("the first framework launched %d tasks, and the second %d more", first, second)
	}
	for o := range r.m.State().Orphans() {
		r.say(conn, update(o.Framework, agent, o.ID, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	}
	if flood() == 0 {
		t.Error("there is no room after the tasks have ended")
	}
	r.markGone(agent, 1)
	if l := r.m.launched; len(l.ofTenant)+len(l.onPeer) > 0 {
		t.Errorf("without the agent, the master still counts %v", l)
	}
}
