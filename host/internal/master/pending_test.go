package master

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// backAndForth makes a framework reserve and unreserve a CPU several times. All operations have IDs.
func (r *rig) backAndForth(id string, stream StreamID, agent string, cpu resource.Resources, times int) {
	var ops []*mesos.Offer_Operation
	for n := range times {
		ops = append(ops, reserving(fmt.Sprint("r", n), cpu), unreserving(fmt.Sprint("u", n), cpu))
	}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, ops...))
}

// Fewer operations can wait for an agent if they are large.
func TestPendingOperationsAreWeighed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))
	r.backAndForth(id, stream, agent, reservedFor("cpus:1", strings.Repeat("x", maxPendingBytes/8), "eng/web"), 10)
	if n := len(r.ordered(conn)); n != 8 {
		t.Fatalf("%d operations wait for the agent, want 8", n)
	}
	for n, op := range r.ordered(conn) {
		r.say(conn, operationEnded(op, finished, n+1))
	}
	if len(r.m.pendingBytes) > 0 {
		t.Errorf("operations that have ended still count: %v", r.m.pendingBytes)
	}
}

// A principal gets no more room for pending operations by replacing its framework.
func TestPendingOperationsOutliveTheirFramework(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	for range 2 {
		stream, id := r.subscribe(tenant("alice"))
		r.backAndForth(id, stream, agent, reservedFor("cpus:1", "alice", "eng/web"), maxPending/2)
		r.call(id, stream, &scheduler.Call{Type: scheduler.Call_TEARDOWN.Enum()})
	}
	ops := r.ordered(conn)
	if len(ops) != maxPending {
		t.Fatalf("%d operations wait for the agent, want %d", len(ops), maxPending)
	}
	r.say(conn, operationEnded(ops[0], finished, 1))
	if last := r.links[conn][len(r.links[conn])-1]; last.GetAcknowledgeOperation() == nil || r.m.operations.len() != maxPending-1 {
		t.Errorf("after an operation has ended, %d are left, and the agent is told %v", r.m.operations.len(), last)
	}
}

// Operations that have ended count until they are acknowledged, because the agent keeps and reports them.
func TestUnacknowledgedOperationsAreWeighed(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	cpu := reservedFor("cpus:1", "alice", "eng/web")
	r.backAndForth(id, stream, agent, cpu, 1)
	for n, op := range r.ordered(conn) {
		r.say(conn, operationEnded(op, finished, n+1))
	}
	large := *r.m.operationsOf.find(id, "r0")
	large.Encoded = append(encode(reserving(strings.Repeat("x", maxKeptBytes), cpu)), large.Encoded...) // the last ID wins
	r.m.operations.put(&large)
	reserve := func(op string) int {
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, reserving(op, cpu)))
		return len(r.ordered(conn))
	}
	if reserve("refused") != 2 {
		t.Fatal("the agent got another operation")
	}
	r.call(id, stream, &scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS.Enum(), AcknowledgeOperationStatus: &scheduler.Call_AcknowledgeOperationStatus{
		AgentId: &mesos.AgentID{Value: &agent}, OperationId: &mesos.OperationID{Value: &large.ID}, Uuid: large.StatusUUID[:],
	}})
	if reserve("later") != 3 {
		t.Error("an acknowledgement doesn't make room")
	}
}

// A report has all of an agent's operations at once. Decoded, they would take many times the memory that their principals are charged for.
func TestReportedOperationsStayEncoded(t *testing.T) { //nolint:paralleltest // it measures the heap
	var volumes []*mesos.Resource
	for n := range 200 {
		volumes = append(volumes, &mesos.Resource{Name: new("disk"), Type: mesos.Value_SCALAR.Enum(), Scalar: &mesos.Value_Scalar{Value: new(float64(n))}})
	}
	sent := &linkv1.Operation{Uuid: uuidOf(1), FrameworkId: "f", Status: &linkv1.OperationStatus{State: int32(finished), Uuid: uuidOf(2)},
		Info: encode(&mesos.Offer_Operation{
			Id: &mesos.OperationID{Value: new("o")}, Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: volumes},
		})}
	heap := func() uint64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return s.HeapAlloc
	}
	all, before := make([]*reportedOperation, 200), heap()
	for i := range all {
		var err error
		if all[i], err = readOperation(sent); err != nil {
			t.Fatal(err)
		}
	}
	if after := heap(); after > before+uint64(len(all)*len(sent.GetInfo())) {
		t.Errorf("%d operations of %d bytes take %d bytes more", len(all), len(sent.GetInfo()), after-before)
	}
	runtime.KeepAlive(all)
}
