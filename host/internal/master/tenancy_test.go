package master

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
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
	if why := r.lastStatus(stream).GetMessage(); len(tasks) < 20 || !strings.Contains(why, "has no room for more tasks") {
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

// Otherwise, a tenant could exceed its quota by removing one framework after another.
func TestRemovedTasksCountForTheirRole(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:3;mem:64")},
		command("a", agent, "cpus:1;mem:32"), command("b", agent, "cpus:2;mem:32")))
	expect := func(when string, used, free float64) {
		t.Helper()
		s := r.m.State()
		allocated, shown := r.mirror.uses[agent+"/"+id].Amount("cpus").Float(), s.RoleUsage().Roles["*"].Consumed.Get("cpus").Float()
		if is := s.Agent(agent).Free.Amount("cpus").Float(); allocated != used || shown != used || is != free {
			t.Errorf("%s, the allocator counts %v cpus, the role has %v, and %v are free; want %v and %v free", when, allocated, shown, is, used, free)
		}
	}
	r.step(Teardown{Framework: id})
	expect("after the teardown", 3, 5)
	r.say(conn, update(id, agent, "a", 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED))
	expect("after a task has ended", 2, 6)
	r.step(AgentGone{Conn: conn})
	r.say(r.connect("instance-h1"), registering(agentInfo(agent, "h1"), nil))
	expect("after the agent has come back without tasks", 0, 8)
}

// A team that may reserve can't use up an agent's room for reservations, or for operations that wait.
func TestTenantLeavesRoomForReservations(t *testing.T) {
	t.Parallel()
	for want, label := range map[string]func(n int) string{
		"no room for more reservations": func(n int) string { return fmt.Sprintf("%02000d", n) },
		"already waiting":               func(int) string { return "same" },
	} {
		r := newRig(t)
		_, agent := r.agent("h1")
		var id ReplyID
		reserve := func(principal string) Reply {
			id++
			op := reserving("", reservedFor("mem:1", principal, principal))
			op.Reserve.Resources[0].Reservations[0].Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String(label(int(id)))}}}
			r.step(ApplyOperation{Agent: agent, Operation: op, Principal: principal, Reply: id})
			return r.replies[id]
		}
		got := reserve("greedy")
		for got.Code == ReplyOK {
			got = reserve("greedy")
		}
		if !strings.Contains(got.Message, want) {
			t.Errorf("got %q, want %q", got.Message, want)
		}
		if got := reserve("modest"); got.Code != ReplyOK {
			t.Errorf("another principal is refused: %s", got.Message)
		}
	}
}

// Tiny tasks can't fill the memory of an agent on the master's machine.
func TestTasksOnLocalAgentAreLimited(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	_, other := r.agent("h2")
	launch := func(principal, agent string, n int) (launched int) {
		stream, id := r.subscribe(of(principal, ""))
		tasks := make([]*mesos.TaskInfo, n)
		for i := range tasks {
			tasks[i] = command(fmt.Sprint(i), agent, "mem:0.01")
		}
		before := r.m.tasks.len()
		r.stepOn(Call{Framework: id, Stream: stream, Call: accepting([]string{r.mustOffer(id, "*", agent, "mem:1000")}, tasks...)})
		for r.m.Unfinished() { // without the rig's checks, which would take long
			r.stepOn(TimerFired{ID: TimerID{Kind: TimerWork}})
		}
		return r.m.tasks.len() - before
	}
	if n := launch("greedy", agent, maxTenantTasks+1); n != maxTenantTasks {
		t.Errorf("%d tasks were launched, want %d", n, maxTenantTasks)
	}
	if launch("modest", agent, 1) != 1 || launch("greedy", other, 1) != 1 {
		t.Error("the limit also blocked another principal, or a launch on another agent")
	}
}

// If an agent stalls, all launches wait in its queue. Whoever launches them, they must fit.
func TestTasksOnAnyAgentAreLimited(t *testing.T) {
	t.Parallel()
	d := &discard{rig: newRig(t, func(c *Config) { c.MaxAgentBytes = 1 << 30 })}
	conn := d.connectAs("remote", "i")
	d.say(conn, registering(agentInfo("", "h1"), nil))
	agent := d.registered(conn)
	launch := func(principal string, n, want int) {
		t.Helper()
		stream := StreamID(fmt.Sprint(principal, n))
		for _, e := range d.do(Subscribe{Stream: stream, Info: of(principal, "")}) {
			if c, ok := e.(Commit); ok {
				d.do(Committed{ID: c.ID})
			}
		}
		for f := range d.m.State().Frameworks() {
			if f.Stream == stream {
				d.id, d.stream = f.ID, stream
			}
		}
		tasks := make([]*mesos.TaskInfo, n)
		for i := range tasks {
			tasks[i] = command(fmt.Sprint(i), agent, "mem:0.01")
		}
		before := d.m.tasks.len()
		if d.finish(d.event(accepting([]string{d.offered(agent, mustParse("mem:1000"))}, tasks...))); d.m.tasks.len()-before != want {
			t.Fatalf("%q launched %d of %d tasks, want %d", principal, d.m.tasks.len()-before, n, want)
		}
	}
	launch("greedy", maxTenantTasks+1, maxTenantTasks)
	d.finish(Teardown{Framework: d.id}) // the agent hasn't heard of it
	launch("greedy", 1, 0)
	launch("", linkv1.MaxTasks-maxTenantTasks-100, linkv1.MaxTasks-maxTenantTasks-100)
	launch("second", 100, 50)
	launch("modest", 1, 1)
	launch("", 100, 49)
}
