package agent

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func dynamic(t *testing.T, text, role string) resource.Resources {
	t.Helper()
	all, err := parse(t, text).PushReservation(resource.Reservation{Type: resource.Dynamic, Role: role})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// reserveMessage returns an ApplyOperation for a RESERVE. The id may be empty.
func reserveMessage(t *testing.T, uuid, id string, to resource.Resources, total uint64) *linkv1.ToAgent {
	t.Helper()
	op := &mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{
		Resources: wire.ToMesos(to, wire.Format{RefinedReservations: true}),
	}}
	if id != "" {
		op.Id = &mesos.OperationID{Value: &id}
	}
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{
		Operation: &linkv1.Operation{Uuid: []byte(uuid), FrameworkId: "f1", Info: encode(op)}, TotalNumber: total,
	}}}
}

// ends returns how operations have ended according to the messages to the master.
func ends(effects []Effect) []string {
	var out []string
	for _, e := range effects {
		if send, ok := e.(SendMaster); ok && send.Msg.GetOperationUpdate() != nil {
			out = append(out, mesos.OperationState(send.Msg.GetOperationUpdate().GetStatus().GetState()).String())
		}
	}
	return out
}

// saving returns the pending change of the durable store.
func saving(t *testing.T, effects []Effect) (uint64, SaveOperations) {
	t.Helper()
	for _, e := range effects {
		if s, ok := e.(Sync); ok {
			return s.ID, s.Op.(SaveOperations)
		}
	}
	t.Fatalf("nothing is saved: %v", describeAll(effects))
	return 0, SaveOperations{}
}

// TestReservationIsSavedFirst checks that nothing happens before a reservation is on disk, neither a report nor a task that
// uses it, and that it outlives the agent.
func TestReservationIsSavedFirst(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	kept := dynamic(t, "cpus:2;mem:64", "eng")
	r.say(reserveMessage(t, "op-1", "op", kept, 1))
	id, saved := saving(t, r.did)
	uses := with(func(ti *mesos.TaskInfo) {
		ti.Resources = wire.ToMesos(kept.Allocate("eng"), wire.Format{RefinedReservations: true, AllocationInfo: true})
	})
	r.say(runMessage("f1", "t", uses))
	r.expect()
	r.step(Synced{ID: id})
	if got := ends(r.did); len(got) != 1 || got[0] != "OPERATION_FINISHED" {
		t.Fatalf("reports %v", got)
	}
	if last := describe(r.did[len(r.did)-1]); last != "launch t" {
		t.Fatalf("the task doesn't follow: %v", describeAll(r.did))
	}
	if told := told(t, r.did); len(told) > 0 {
		t.Errorf("the master was told %v, but it knows", told)
	}
	r.pass(minResend)
	if got := ends(r.did); len(got) != 1 {
		t.Errorf("after a while: %v", describeAll(r.did))
	}

	restarted := New(r.cfg, Recovered{AgentID: testAgent, Reserved: saved.Reserved, Operations: map[string][]byte{saved.Changes[0].Key: saved.Changes[0].Value}}, r.now)
	if !restarted.State().Total.DynamicallyReserved().Equal(kept) || len(restarted.operations) != 1 {
		t.Errorf("after a restart: total %s, %d operations", restarted.State().Total, len(restarted.operations))
	}
	fresh := New(r.cfg, Recovered{Reserved: saved.Reserved, Operations: restartedOperations(saved)}, r.now)
	if !fresh.State().Total.DynamicallyReserved().Equal(kept) || len(fresh.operations) != 0 {
		t.Errorf("with a new id: total %s, %d operations", fresh.State().Total, len(fresh.operations))
	}

	status := r.a.operations[saved.Changes[0].Key].Status
	r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{AcknowledgeOperation: &linkv1.AcknowledgeOperation{
		OperationUuid: []byte("op-1"), StatusUuid: status,
	}}})
	id, saved = saving(t, r.did)
	r.step(Synced{ID: id})
	if len(saved.Changes) != 1 || saved.Changes[0].Value != nil || saved.Reserved != nil || len(r.a.operations) != 0 {
		t.Errorf("the acknowledgement saves %+v; %d operations are left", saved, len(r.a.operations))
	}
	r.pass(time.Hour)
	if got := ends(r.log); len(got) != 2 {
		t.Errorf("it's reported %d times", len(got))
	}
}

func restartedOperations(s SaveOperations) map[string][]byte {
	return map[string][]byte{s.Changes[0].Key: s.Changes[0].Value}
}

// TestOperationsAreDropped drops operations on resources that are in use, or that have changed in the meantime.
func TestOperationsAreDropped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.run("busy", uses(t, "cpus:3"))
	r.say(reserveMessage(t, "op-1", "", dynamic(t, "cpus:2", "eng"), 1))
	if got := ends(r.did); len(got) != 1 || got[0] != "OPERATION_DROPPED" || len(told(t, r.did)) != 1 {
		t.Fatalf("resources in use: %v", describeAll(r.did))
	}
	r.say(reserveMessage(t, "op-2", "", dynamic(t, "cpus:1", "eng"), 1))
	if got := ends(r.did); len(got) != 1 || got[0] != "OPERATION_DROPPED" {
		t.Fatalf("an operation for an older total: %v", describeAll(r.did))
	}
	r.say(reserveMessage(t, "op-3", "", dynamic(t, "cpus:1", "eng"), 2))
	id, _ := saving(t, r.did)
	// A CPU fails while the reservation is being saved. Nothing of what is left is reserved twice.
	r.step(ResourcesChanged{Total: parse(t, "cpus:3;mem:4096")})
	r.expect()
	r.step(Synced{ID: id})
	if got := told(t, r.did); len(ends(r.did)) != 1 || len(got) != 1 || got[0] != "cpus:2; cpus(reservations: [(DYNAMIC,eng)]):1; mem:4096" {
		t.Errorf("the master was told %v: %v", got, describeAll(r.did))
	}
	r.step(ResourcesChanged{Total: parse(t, "mem:4096")})
	r.step(ResourcesChanged{Total: parse(t, "cpus:4;mem:4096")})
	if got := r.a.State().Total.DynamicallyReserved(); !got.Equal(dynamic(t, "cpus:1", "eng")) {
		t.Errorf("the reservation came back as %s", got)
	}
}

// Operations and acknowledgements are saved together, even with other messages in between. Those stay in order.
func TestOperationsAreSavedTogether(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	reserve := func(n int) {
		r.say(reserveMessage(t, fmt.Sprint("op-", n), "op", dynamic(t, "mem:1", "eng"), 1))
	}
	const operations = 2 * maxOperations
	for n := range operations {
		reserve(n)
		id, _ := saving(t, r.did)
		r.step(Synced{ID: id})
	}
	reserve(operations)
	id, _ := saving(t, r.did)
	for n, key := range sortedKeys(r.a.operations) {
		if n < 2 {
			r.say(runMessage("f1", fmt.Sprint("t", n)))
			reserve(operations + 1 + n)
		}
		r.say(&linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{AcknowledgeOperation: &linkv1.AcknowledgeOperation{
			OperationUuid: r.a.operations[key].UUID, StatusUuid: r.a.operations[key].Status,
		}}})
	}
	r.step(Synced{ID: id})
	id, saved := saving(t, r.did)
	if len(saved.Changes) != operations+2 {
		t.Fatalf("%d changes are saved together, want %d", len(saved.Changes), operations+2)
	}
	if did := describeAll(r.did); !slices.Contains(did, "launch t0") || slices.Contains(did, "launch t1") {
		t.Errorf("before they are saved: %v", did)
	}
	r.step(Synced{ID: id})
	if did := describeAll(r.did); !slices.Contains(did, "launch t1") {
		t.Errorf("afterwards: %v", did)
	}
}

// A tenant can leave thousands of operations unacknowledged, and the master counts only their encoded size.
func TestEndedOperationIsKeptOnlyEncoded(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.register()
	r.say(reserveMessage(t, "op-1", "op", dynamic(t, "cpus:2", "eng"), 1))
	id, _ := saving(t, r.did)
	r.step(Synced{ID: id})
	if c := r.a.operations[operationKey([]byte("op-1"))].conversion; !c.From.IsEmpty() || !c.To.IsEmpty() {
		t.Errorf("the agent keeps %v", c)
	}
}
