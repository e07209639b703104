package master

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// wantReliable runs step, and checks that the master sends a framework at least one update, and marks none as droppable.
func (r *rig) wantReliable(what string, step func()) {
	r.t.Helper()
	r.did = nil
	step()
	told := false
	for _, e := range r.did {
		if s, ok := e.(SendScheduler); ok && (s.Event.GetUpdate() != nil || s.Event.GetUpdateOperationStatus() != nil) {
			if told = true; s.Losable {
				r.t.Fatalf("%s: this may be dropped: %v", what, s.Event)
			}
		}
	}
	if !told {
		r.t.Fatalf("%s: the framework heard nothing", what)
	}
}

// After a failover, the new master's own status updates about a task that the previous master launched must not be
// droppable, because nobody retries the updates that a master generates.
func TestNewsOfProvenTasksArrives(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	info := framework("x")
	info.Checkpoint = new(false)
	stream, id := r.subscribe(info)
	info = r.m.State().Framework(id).Info()
	task := r.launchProven(id, stream, conn, agent, "t")

	r.failOver()
	stream, _ = r.subscribe(info)
	conn = r.connect("instance-h1")
	r.say(conn, registering(agentInfo(agent, "h1"), []*linkv1.Task{task}, info))
	r.wantReliable("reconciliation", func() {
		r.call(id, stream, &scheduler.Call{Type: scheduler.Call_RECONCILE.Enum(), Reconcile: &scheduler.Call_Reconcile{}})
	})
	r.wantReliable("the agent is lost", func() { r.step(AgentGone{Conn: conn}) })
	if s := r.lastStatus(stream); s.GetState() != mesos.TaskState_TASK_LOST {
		t.Errorf("the last status is %v", s)
	}
}

func TestNewsOfProvenOperationsArrives(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSecret)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	info := r.m.State().Framework(id).Info()
	offer := r.mustOffer(id, "eng/web", agent, "cpus:4;mem:1024")
	r.call(id, stream, acceptingOps([]string{offer}, reserving("op", reservedFor("cpus:2", "alice", "eng/web"))))
	operation := r.ordered(conn)[0]
	reported := operation.GetOperation()
	reported.Status = operationEnded(operation, mesos.OperationState_OPERATION_FINISHED, 1).GetStatus()

	r.failOver()
	stream, _ = r.subscribe(info)
	register := registering(agentInfo(agent, "h1"), nil, info)
	register.Operations = []*linkv1.Operation{reported}
	r.say(r.connect("instance-h1"), register)
	r.wantReliable("reconciliation", func() {
		r.call(id, stream, &scheduler.Call{Type: scheduler.Call_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: &scheduler.Call_ReconcileOperations{}})
	})
}
