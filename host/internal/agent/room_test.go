package agent

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// Without disk space, an agent keeps running the tasks that it has, and refuses new ones without writing much.
func TestDiskFull(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.start()
	r.connect()
	r.register()
	container := r.run("t1")
	r.step(RefusalChanged{Refusal{DiskFull, "work_dir /w has less than 16 MiB free"}})
	r.say(runMessage("f1", "t2", with(func(ti *mesos.TaskInfo) { ti.Data = make([]byte, 1<<20) })))
	s := r.lastUpdate("t2")
	if s.GetState() != mesos.TaskState_TASK_FAILED || !strings.Contains(s.GetMessage(), "refuses new tasks: work_dir /w has less than") {
		t.Errorf("status %v", s)
	}
	written := 0
	for _, e := range r.did {
		if a, ok := e.(Append); ok {
			for _, op := range a.Ops {
				written += len(op.Value)
			}
		}
	}
	if written == 0 || written > 2048 {
		t.Errorf("the agent wrote %d bytes about a refused task", written)
	}
	r.exited(container, 0)
	if s := r.lastUpdate("t1"); s.GetState() != mesos.TaskState_TASK_FINISHED {
		t.Errorf("status %v", s)
	}
	r.step(RefusalChanged{})
	r.launch("t3")
	if r.a.State().Lacking != "" {
		t.Error("the agent still reports a full disk")
	}
}

// An operation fails if the disk is full, and later messages aren't held up. An acknowledgement is saved with the next change.
func TestOperationsOnFullDisk(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	reserve := func(uuid string, full bool) SaveOperations {
		r.say(reserveMessage(t, uuid, "op", dynamic(t, "mem:1", "eng"), r.a.link.totals))
		id, saved := saving(t, r.did)
		r.say(runMessage("f1", uuid))
		r.step(Synced{ID: id, Full: full})
		if r.a.Behind() != 0 {
			t.Errorf("a message still waits: %v", describeAll(r.did))
		}
		return saved
	}
	acknowledge := func(uuid string) {
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{AcknowledgeOperation: &linkv1.AcknowledgeOperation{
			OperationUuid: []byte(uuid), StatusUuid: r.a.operations[operationKey([]byte(uuid))].Status,
		}}})
		id, _ := saving(t, r.did)
		r.step(Synced{ID: id, Full: true})
	}
	reserve("saved", false)
	reserve("failed", true)
	if got := ends(r.did); len(got) != 1 || got[0] != "OPERATION_FAILED" || len(told(t, r.did)) != 1 || !r.a.reserved.Equal(dynamic(t, "mem:1", "eng")) {
		t.Errorf("the agent reports %v and has reserved %s: %v", got, r.a.reserved, describeAll(r.did))
	}
	acknowledge("saved")
	acknowledge("failed")
	changes := reserve("next", false).Changes
	if len(changes) != 2 || changes[0].Key != operationKey([]byte("saved")) || changes[0].Value != nil || len(r.a.operations) != 1 || len(r.a.unsaved) > 0 {
		t.Errorf("the agent saves %v and has %d operations", changes, len(r.a.operations))
	}
}
