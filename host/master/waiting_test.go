package master

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// An agent repeats its updates as soon as it is registered, while the master is still busy with its tasks.
func TestLargeUpdatesDontDisconnectAReturningAgent(t *testing.T) {
	t.Parallel()
	for _, known := range []bool{true, false} {
		r := newRig(t)
		conn, agent := r.agent("h1")
		stream, id := r.subscribe(framework("x"))
		info := r.m.State().Framework(id).Info()
		r.step(AgentGone{Conn: conn})
		var tasks []*linkv1.Task
		for _, task := range manyTasks(agent) {
			tasks = append(tasks, &linkv1.Task{FrameworkId: id, TaskInfo: encode(task), LatestState: int32(mesos.TaskState_TASK_RUNNING)})
		}
		conn, r.paced = r.connect("instance-h1"), true
		r.say(conn, registering(agentInfo(agent, "h1"), tasks, info))
		if r.registered(conn); !r.m.Unfinished() {
			t.Fatal("the master is already done with the agent's tasks")
		}
		if !known { // nobody repeats these, so the agent has to report its tasks again
			id = "removed"
		}
		u := update(id, agent, "t1", 1, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
		u.Status = append(u.Status, encodePartial(t, &mesos.TaskStatus{Source: mesos.TaskStatus_SOURCE_EXECUTOR.Enum(), Data: make([]byte, 2<<20)})...)
		for range 10 {
			r.say(conn, u)
		}
		if r.cut[conn] == known {
			t.Fatalf("known framework: %t, agent disconnected: %t", known, r.cut[conn])
		}
		for known && r.more() {
		}
		if known && len(r.lastStatus(stream).GetData()) == 0 {
			t.Error("the framework got none of the updates")
		}
	}
}

func encodePartial(t *testing.T, m proto.Message) []byte {
	t.Helper()
	data, err := proto.MarshalOptions{AllowPartial: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return data
}
