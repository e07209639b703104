package master

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An agent repeats its updates as soon as it is registered, while the master is still busy with its tasks.
func TestLargeUpdatesDontDisconnectAReturningAgent(t *testing.T) {
	t.Parallel()
	for _, known := range []bool{true, false} {
		r := newRig(t)
		conn, agent, stream, id := r.returningAgent()
		if !known { // nobody repeats these, so none may get lost
			id = "removed"
		}
		u := update(id, agent, "t1", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
		u.Status = append(u.Status, encodePartial(t, &mesos.TaskStatus{Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), Data: make([]byte, 2<<20)})...)
		for range 10 {
			r.say(conn, u)
		}
		if r.cut[conn] {
			t.Fatalf("known framework: %t, and the agent was disconnected", known)
		}
		for r.more() {
		}
		if n := r.m.counted.Get("messages_status_update"); !known && n != 10 {
			t.Errorf("the master has handled %d of the 10 updates of a removed framework", n)
		}
		if known && len(r.lastStatus(stream).GetData()) == 0 {
			t.Error("the framework got none of the updates")
		}
	}
}

// A tenant decides how many of these an agent sends, and how long they are.
func TestFloodsDontDisconnectAReturningAgent(t *testing.T) {
	t.Parallel()
	long := func(framework, agent string, source mesos.TaskStatus_Source) *linkv1.StatusUpdate {
		u := update(framework, agent, "t1", 1, mesos.TaskState_TASK_FAILED, mesos.TaskState_TASK_FAILED)
		u.Status = append(u.Status, encodePartial(t, &mesos.TaskStatus{Source: &source, Message: new(strings.Repeat("x", 16<<10))})...)
		return u
	}
	for name, flood := range map[string]func(framework, agent string) (body any, times int){
		"messages": func(f, _ string) (any, int) {
			return &linkv1.FrameworkMessage{FrameworkId: f, ExecutorId: "e", Data: make([]byte, linkv1.MaxPart)}, 10
		},
		"refused tasks":     func(f, a string) (any, int) { return long(f, a, mesos.TaskStatus_SOURCE_AGENT), 1100 },
		"removed framework": func(_, a string) (any, int) { return long("removed", a, mesos.TaskStatus_SOURCE_EXECUTOR), 1100 },
		"operations": func(string, string) (any, int) {
			return &linkv1.OperationUpdate{OperationUuid: uuidOf(1), Status: &linkv1.OperationStatus{Uuid: uuidOf(2)}}, 33_000
		},
	} {
		r := newRig(t)
		conn, agent, _, id := r.returningAgent()
		body, times := flood(id, agent)
		ev := ReadAgentMessage(conn, r.cfg.Epoch, toMaster(body))
		for range times {
			r.stepOn(ev)
		}
		if r.cut[conn] {
			t.Errorf("%s: the agent was disconnected", name)
		}
	}
}

// returningAgent returns an agent that is registered again, while the master is still busy with the tasks of a framework.
func (r *rig) returningAgent() (conn ConnID, agent string, stream StreamID, id string) {
	conn, agent = r.agent("h1")
	stream, id = r.subscribe(framework("x"))
	info := r.m.State().Framework(id).Info()
	r.step(AgentGone{Conn: conn})
	var tasks []*linkv1.Task
	for _, task := range manyTasks(agent) {
		tasks = append(tasks, &linkv1.Task{FrameworkId: id, TaskInfo: encode(task), LatestState: int32(mesos.TaskState_TASK_RUNNING)})
	}
	conn, r.paced = r.connect("instance-h1"), true
	r.say(conn, registering(agentInfo(agent, "h1"), tasks, info))
	if r.registered(conn); !r.m.Unfinished() {
		r.t.Fatalf("the master is already done with the agent's tasks")
	}
	return conn, agent, stream, id
}

func encodePartial(t *testing.T, m proto.Message) []byte {
	t.Helper()
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// An agent sends up to three updates for each task of a framework that is removed while the master is busy with the agent.
func TestRemovedFrameworkDoesNotDisconnectAReturningAgent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent, _, _ := r.returningAgent()
	id := strings.Repeat("x", maxIDLength)
	u := update(id, agent, id, 1, mesos.TaskState_TASK_KILLED, mesos.TaskState_TASK_KILLED)
	ev := ReadAgentMessage(conn, r.cfg.Epoch, toMaster(u))
	for range 3 * maxTenantTasks {
		r.stepOn(ev)
	}
	if r.cut[conn] {
		t.Fatal("the agent was disconnected")
	}
}

// After a failover, the master is busy with many agents at once, and one tenant can have large updates on each.
func TestWaitingMessagesOfAllAgents(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, id := r.subscribe(framework("x"))
	agents := map[ConnID]string{}
	for i := range 10 {
		conn, agent := r.agent(fmt.Sprint("h", i))
		agents[conn] = agent
	}
	data, total := encodePartial(t, &mesos.TaskStatus{Data: make([]byte, 100<<10)}), 0
	for conn, agent := range agents {
		queue := func(data []byte) bool {
			u := update(id, agent, "t1", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
			u.Status = append(u.Status, data...)
			return r.m.toWait(ReadAgentMessage(conn, r.cfg.Epoch, toMaster(u))) != nil
		}
		for range 50 {
			queue(data)
		}
		for range 200 {
			if !queue(nil) {
				t.Fatal("an ordinary update was dropped")
			}
		}
		total += r.m.conns[conn].waiting
	}
	if total > 40<<20 {
		t.Errorf("%d MiB are waiting", total>>20)
	}
}
