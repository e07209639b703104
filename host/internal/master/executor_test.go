package master

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func grouping(executor string, tasks ...*mesos.TaskInfo) *mesos.Offer_Operation {
	return &mesos.Offer_Operation{Type: mesos.Offer_Operation_LAUNCH_GROUP.Enum(), LaunchGroup: &mesos.Offer_Operation_LaunchGroup{
		TaskGroup: &mesos.TaskGroupInfo{Tasks: tasks},
		Executor: &mesos.ExecutorInfo{
			Type: mesos.ExecutorInfo_DEFAULT.Enum(), ExecutorId: &mesos.ExecutorID{Value: &executor},
			Resources: command("", "", "cpus:0.1;mem:32;disk:1").GetResources(),
		},
	}}
}

// One invalid task fails its whole group.
func TestInvalidGroups(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	own := command("b", agent, "cpus:0.1")
	own.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), LinuxInfo: &mesos.LinuxInfo{ShareCgroups: proto.Bool(false)}}
	for want, second := range map[string]*mesos.TaskInfo{
		"duplicate ID": command("a", agent, "cpus:0.1"), "overlap": command("b", agent, "ports:[31000-31001]"),
		"more than available": command("b", agent, "cpus:0.9"), "no resources": command("b", agent, "cpus:0"), "share_cgroups": own,
	} {
		before, offer := len(r.statuses(stream)), r.mustOffer(id, "*", agent, "cpus:1;mem:256;disk:100;ports:[31000-31001]")
		r.call(id, stream, acceptingOps([]string{offer}, grouping("e", command("a", agent, "cpus:0.1;ports:[31000-31000]"), second)))
		if got := r.statuses(stream)[before:]; len(got) != 2 || !strings.Contains(got[0].GetMessage(), want) {
			t.Errorf("want %q: %v", want, got)
		}
	}
	if used := r.m.State().Agent(agent).Used(); !used.IsEmpty() {
		t.Errorf("%s are used", used)
	}
}

// The largest groups fit into steps, which the rig checks, and their executor is counted once.
func TestLargeGroups(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	var ops []*mesos.Offer_Operation
	for g := range 10 {
		var tasks []*mesos.TaskInfo
		for i := range maxGroup {
			tasks = append(tasks, command(fmt.Sprint(g, "-", i), agent, "cpus:0.001"))
		}
		ops = append(ops, grouping("e", tasks...))
	}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:32;disk:100")}, ops...))
	if used := r.m.State().Agent(agent).Used(); used.Amount("cpus").Float() != 0.5 {
		t.Errorf("%s are used; statuses: %v", used, r.statuses(stream))
	}
}

// An executor chooses the UUIDs of its updates. If its framework could acknowledge one in advance, the agent would forget a task before
// the master has heard of its end, and its answer to a KILL could end the next task with that ID.
func TestNoAcknowledgementBeforeTheFirstUpdate(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:1")}, command("a", agent, "cpus:1")))
	ack, u := acking(agent, "a", 0), update(id, agent, "a", 0, mesos.TaskState_TASK_RUNNING, mesos.TaskState_TASK_RUNNING)
	ack.Acknowledge.Uuid, u.Uuid = make([]byte, 16), make([]byte, 16)
	before := len(r.links[conn])
	if r.call(id, stream, ack); len(r.links[conn]) != before {
		t.Fatal("the agent got an acknowledgement before it sent an update")
	}
	r.say(conn, u)
	if r.call(id, stream, ack); len(r.links[conn]) != before+1 {
		t.Error("the agent got no acknowledgement of its update")
	}
}

// The tasks of a group share their executor while the master takes out their secrets.
func TestEachTaskOfGroupGetsExecutorsSecrets(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	op := grouping("e", command("a", agent, "cpus:0.1"), command("b", agent, "cpus:0.1"))
	e := op.GetLaunchGroup().GetExecutor()
	e.Type, e.Command = mesos.ExecutorInfo_CUSTOM.Enum(), &mesos.CommandInfo{Value: new("true")}
	e.Command.Environment = &mesos.Environment{Variables: []*mesos.Environment_Variable{{
		Name: new("KEY"), Type: mesos.Environment_Variable_SECRET.Enum(),
		Secret: &mesos.Secret{Type: mesos.Secret_VALUE.Enum(), Value: &mesos.Secret_Value{Data: []byte("hidden")}},
	}}}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "*", agent, "cpus:1;mem:64;disk:1")}, op))
	runs := r.links[conn][len(r.links[conn])-1].GetRunGroup().GetTasks()
	if len(runs) != 2 {
		t.Fatalf("the agent got %d tasks, want 2", len(runs))
	}
	for _, run := range runs {
		if fmt.Sprintf("%s", run.GetSecrets()) != "[hidden]" || strings.Contains(string(run.GetTaskInfo()), "hidden") {
			t.Errorf("got the secrets %q with the task %q", run.GetSecrets(), run.GetTaskInfo())
		}
	}
}
