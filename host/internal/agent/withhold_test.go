package agent

import (
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// mappingPort gives an executor a network in which it maps the port 31000.
func mappingPort(ti *mesos.TaskInfo) {
	ti.Executor.Container = &mesos.ContainerInfo{Type: mesos.ContainerInfo_MESOS.Enum(), NetworkInfos: []*mesos.NetworkInfo{{
		Name: proto.String("n"), PortMappings: []*mesos.NetworkInfo_PortMapping{{HostPort: proto.Uint32(31000), ContainerPort: proto.Uint32(80)}},
	}}}
}

// tellsOfEnd reports whether the agent has told the master that the task t1 has ended, in an update or in a registration.
func (r *rig) tellsOfEnd() bool {
	ended := func(status []byte) bool {
		s, _ := decode[mesos.TaskStatus]("status", "", status)
		return terminal(s.GetState())
	}
	return slices.ContainsFunc(r.log, func(e Effect) bool {
		m, _ := e.(SendMaster)
		for _, t := range m.Msg.GetRegister().GetTasks() {
			if terminal(mesos.TaskState(t.GetLatestState())) || terminal(mesos.TaskState(t.GetStatusUpdateState())) || slices.ContainsFunc(t.GetStatuses(), ended) {
				return true
			}
		}
		return m.Msg.GetUpdate().GetFrameworkId() == "f1" && terminal(mesos.TaskState(m.Msg.GetUpdate().GetLatestState()))
	})
}

// Nobody gets a GPU or a mapped port of an ended task while its executor has it, even if the agent registers again.
func TestExecutorKeepsGPUOrPort(t *testing.T) {
	t.Parallel()
	remove := &linkv1.ToAgent{Body: &linkv1.ToAgent_ShutdownFramework{ShutdownFramework: &linkv1.ShutdownFramework{FrameworkId: "f1"}}}
	for kept, change := range map[string]func(*mesos.TaskInfo){"ports:[31000-31000]": mappingPort, "gpus:1": func(*mesos.TaskInfo) {}} {
		for name, meanwhile := range map[string]func(r *rig, id string){
			"reconnected": func(r *rig, _ string) { r.step(MasterGone{Conn: testConn}) },
			"restarted": func(r *rig, id string) {
				r.start(containerizer.Recovered{ID: id, State: containerizer.Running, Pid: 42})
			},
			"removed": func(r *rig, _ string) { r.say(remove); r.step(MasterGone{Conn: testConn}) },
		} {
			r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;mem:4096;gpus:1;ports:[31000-31099]") })
			id := r.runExecutor(uses(t, kept), with(change))
			r.report(id, 0, mesos.TaskState_TASK_RUNNING, nil)
			r.ack("t1")
			r.report(id, 1, mesos.TaskState_TASK_FINISHED, nil)
			meanwhile(r, id)
			r.register()
			r.say(runMessage("f2", "early", uses(t, kept)))
			if r.tellsOfEnd() || r.lastUpdate("early").GetReason() != mesos.TaskStatus_REASON_RESOURCES_UNKNOWN {
				t.Errorf("%s, %s: it's free too early: %v", kept, name, describeAll(r.log))
			}
			r.exited(id, 0)
			if r.tellsOfEnd() != (name != "removed") || !r.a.State().Used.IsEmpty() {
				t.Errorf("%s, %s: %s is still used after %v", kept, name, r.a.State().Used, describeAll(r.log))
			}
		}
	}
}

// A group's executor must not wait for a withheld update to be acknowledged, because that update is waiting for the executor to end.
func TestGroupWithGPUEndsAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(c *Config) { c.Resources = parse(t, "cpus:4;mem:4096;gpus:1") })
	r.register()
	r.say(inExecutor("t1", true, uses(t, "gpus:1"), with(inPod)))
	s := r.did[len(r.did)-1].(Launch).Spec
	r.container(containerizer.Started{ID: s.Parent, Pid: 42})
	r.container(containerizer.Started{ID: s.ID, Pid: 43})
	r.ack("t1")
	r.ack("t1")
	if r.exited(s.ID, 0); r.tellsOfEnd() || !slices.Contains(r.log, Effect(Destroy{Container: s.Parent})) {
		t.Fatal(describeAll(r.log))
	}
	if r.exited(s.Parent, 0); r.lastUpdate("t1").GetState() != mesos.TaskState_TASK_FINISHED {
		t.Error(describeAll(r.log))
	}
}

// An agent can send a task's end and die before it records the executor's. The next one registers the task as running, so it has to send the
// end again, even if that gets acknowledged in between.
func TestWithheldEndIsSentAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.runExecutor(uses(t, "ports:[31000-31000]"), with(mappingPort))
	r.report(id, 0, mesos.TaskState_TASK_FINISHED, nil)
	records := maps.Clone(r.values)
	r.exited(id, 0)
	ack := &linkv1.Acknowledge{FrameworkId: "f1", TaskId: "t1", Uuid: r.lastUpdate("t1").GetUuid()}
	r.values = records
	r.start(containerizer.Recovered{ID: id, State: containerizer.Ended})
	r.register()
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_Acknowledge{Acknowledge: ack}})
	r.step(MasterGone{Conn: testConn})
	r.register()
	if r.container(containerizer.Cleaned{ID: id}); !r.tellsOfEnd() {
		t.Fatal(describeAll(r.log))
	}
	if r.ack("t1"); len(r.a.frameworks) > 0 {
		t.Errorf("the task isn't forgotten: %v", describeAll(r.log))
	}
}

func TestLeavingAgentSendsWithheldEnd(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	id := r.runExecutor(uses(t, "ports:[31000-31000]"), with(mappingPort))
	r.report(id, 0, mesos.TaskState_TASK_FINISHED, nil)
	r.step(Shutdown{Reason: "test"})
	r.exited(id, 0)
	r.step(Synced{ID: 2})
	got := describeAll(r.log)
	if i := slices.Index(got, "update t1 TASK_FINISHED"); i < 0 || slices.Index(got, "unregister") < i {
		t.Error(got)
	}
}
