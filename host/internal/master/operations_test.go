package master

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

const (
	finished = mesos.OperationState_OPERATION_FINISHED
	failure  = mesos.OperationState_OPERATION_ERROR
)

// reservedFor returns resources that are dynamically reserved for each of the roles in turn.
func reservedFor(text, principal string, roles ...string) resource.Resources {
	all, err := resource.Parse(text, "*")
	for _, role := range roles {
		if err == nil {
			all, err = all.PushReservation(resource.Reservation{Type: resource.Dynamic, Role: role, Principal: principal, HasPrincipal: principal != ""})
		}
	}
	if err != nil {
		panic(err)
	}
	return all
}

var refined = wire.Format{RefinedReservations: true}

// reserving returns a RESERVE. The id may be empty.
func reserving(id string, to resource.Resources) *mesos.Offer_Operation {
	return withOperationID(id, &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(to, refined)},
	})
}

func unreserving(id string, from resource.Resources) *mesos.Offer_Operation {
	return withOperationID(id, &mesos.Offer_Operation{
		Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: wire.ToMesos(from, refined)},
	})
}

func withOperationID(id string, op *mesos.Offer_Operation) *mesos.Offer_Operation {
	if id != "" {
		op.Id = &mesos.OperationID{Value: &id}
	}
	return op
}

// tenant is a framework with all capabilities in role eng/web.
func tenant(principal string) *mesos.FrameworkInfo {
	info := framework("x", mesos.FrameworkInfo_Capability_MULTI_ROLE, mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT,
		mesos.FrameworkInfo_Capability_PARTITION_AWARE)
	info.Roles = []string{"eng/web"}
	if principal != "" {
		info.Principal = proto.String(principal)
	}
	return info
}

// ordered returns the operations that an agent was told to apply.
func (r *rig) ordered(c ConnID) []*linkv1.ApplyOperation {
	var out []*linkv1.ApplyOperation
	for _, msg := range r.links[c] {
		if msg.GetApplyOperation() != nil {
			out = append(out, msg.GetApplyOperation())
		}
	}
	return out
}

// ended reports how an operation has ended. The status has uuid n, or none if n is 0.
func operationEnded(op *linkv1.ApplyOperation, state mesos.OperationState, n int) *linkv1.OperationUpdate {
	s := &linkv1.OperationStatus{State: int32(state)}
	if n > 0 {
		s.Uuid = uuidOf(n)
	}
	return &linkv1.OperationUpdate{OperationUuid: op.GetOperation().GetUuid(), Status: s}
}

// operationStatuses describes all that a stream has said about operations.
func (r *rig) operationStatuses(s StreamID) []string {
	var out []string
	for _, e := range r.streams[s] {
		if st := e.GetUpdateOperationStatus().GetStatus(); st != nil {
			out = append(out, fmt.Sprintf("%s %s %t", st.GetOperationId().GetValue(), strings.TrimPrefix(st.GetState().String(), "OPERATION_"), st.Uuid != nil))
		}
	}
	return out
}

func (r *rig) wantStatuses(s StreamID, want ...string) {
	r.t.Helper()
	if got := r.operationStatuses(s); strings.Join(got, ", ") != strings.Join(want, ", ") {
		r.t.Fatalf("the framework heard %q, want %q", got, want)
	}
}

func ackingOperation(agent, id string, n int) *scheduler.Call {
	return &scheduler.Call{Type: scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS.Enum(), AcknowledgeOperationStatus: &scheduler.Call_AcknowledgeOperationStatus{
		AgentId: agentID(agent), OperationId: &mesos.OperationID{Value: &id}, Uuid: uuidOf(n),
	}}
}

// TestReserveAndLaunch reserves resources and launches a task on them in the same call.
func TestReserveAndLaunch(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	kept := reservedFor("cpus:2;mem:512", "alice", "eng/web")
	task := command("t", agent, "cpus:1;mem:256")
	task.Resources = wire.ToMesos(reservedFor("cpus:1;mem:256", "alice", "eng/web"), refined)
	accept := accepting([]string{r.mustOffer(id, "eng/web", agent, "cpus:4;mem:1024")}, task)
	accept.Accept.Operations = append([]*mesos.Offer_Operation{reserving("op", kept)}, accept.Accept.Operations...)
	r.call(id, stream, accept)

	ops := r.ordered(conn)
	last := r.links[conn][len(r.links[conn])-1]
	if len(ops) != 1 || last.GetRunTask() == nil {
		t.Fatalf("the agent was told %v", r.links[conn])
	}
	if a := r.m.State().Agent(agent); a.Total.DynamicallyReserved().String() != kept.String() {
		t.Errorf("total is %s", a.Total)
	}
	r.wantStatuses(stream)
	r.say(conn, operationEnded(ops[0], finished, 1))
	r.say(conn, operationEnded(ops[0], finished, 1)) // a repeat
	r.wantStatuses(stream, "op FINISHED true", "op FINISHED true")
	r.call(id, stream, ackingOperation(agent, "op", 2))
	if n := r.m.operations.len(); n != 1 {
		t.Fatalf("there are %d operations after a wrong acknowledgement", n)
	}
	r.call(id, stream, ackingOperation(agent, "op", 1))
	last = r.links[conn][len(r.links[conn])-1]
	if r.m.operations.len() != 0 || last.GetAcknowledgeOperation().GetStatusUuid() == nil {
		t.Fatalf("the agent was told %v", last)
	}
	if m := r.m.State().Metrics(r.now.Wall); m["master/operations/reserve/finished"] != 1 || m["master/operations/total"] != 0 {
		t.Error("the operation wasn't counted")
	}
	// The rest is offered to this role and its descendants only.
	other := framework("y")
	_, stranger := r.subscribe(other)
	offer := func(framework, role string) string {
		r.offerSeq++
		return r.m.refusal(r.m.frameworks.get(framework), r.m.agents.get(agent), &allocator.Allocation{Framework: framework, Role: role, Agent: agent, Resources: reservedFor("cpus:1", "alice", "eng/web")})
	}
	if offer(stranger, "*") == "" || offer(id, "eng/web") != "" {
		t.Error("reserved resources can be offered to the wrong framework")
	}
}

// TestReservationsAreRefused tries what a framework must not do. Each attempt leaves the agent's resources as they are.
func TestReservationsAreRefused(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant("alice"))
	labels := reservedFor("cpus:1", "alice", "eng/web")
	long := wire.ToMesos(labels, refined)
	long[0].Reservations[0].Labels = &mesos.Labels{Labels: []*mesos.Label{{Key: proto.String(strings.Repeat("k", maxReserved))}}}
	source := reserving("op", labels)
	source.Reserve.Source = wire.ToMesos(reservedFor("cpus:1", ""), refined)
	for _, c := range []struct {
		op   *mesos.Offer_Operation
		want string
	}{
		{reserving("op", reservedFor("cpus:1", "bob", "eng/web")), "does not match a reserved resource in the request with principal 'bob'"},
		{reserving("op", reservedFor("cpus:1", "", "eng/web")), "with no principal set"},
		{reserving("op", reservedFor("cpus:1", "alice", "eng")), "with role 'eng', but the resource was allocated to role 'eng/web'"},
		{reserving("op", reservedFor("cpus:1", "alice", "eng", "eng/web")), "does not contain"},
		{reserving("op", reservedFor("cpus:9", "alice", "eng/web")), "does not contain"},
		{reserving("op", reservedFor("cpus:1", "")), "is not dynamically reserved"},
		{reserving("op", resource.Resources{}), "there are none"},
		{reserving("a/b", labels), "Invalid operation ID"},
		{unreserving("op", labels), "does not contain"},
		{source, "Only operators"},
		{&mesos.Offer_Operation{Type: mesos.Offer_Operation_RESERVE.Enum(), Id: &mesos.OperationID{Value: proto.String("op")},
			Reserve: &mesos.Offer_Operation_Reserve{Resources: long}}, "no room for more reservations"},
	} {
		before := r.m.State().Agent(agent).Total
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:4;mem:64")}, c.op))
		events := r.streams[stream]
		s := events[len(events)-1].GetUpdateOperationStatus().GetStatus()
		if s.GetState() != failure || !strings.Contains(s.GetMessage(), c.want) {
			t.Errorf("got %v, want %q", s, c.want)
		}
		if after := r.m.State().Agent(agent); !after.Total.Equal(before) || !after.Free.Equal(before) {
			t.Errorf("%s changed the total to %s, of which %s is free", c.want, after.Total, after.Free)
		}
	}
	if ops := r.ordered(conn); len(ops) != 0 {
		t.Errorf("the agent was told %v", ops)
	}
}

// TestManyOperations makes one call with 100,000 operations. No step may take too long.
func TestManyOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))
	one := reservedFor("cpus:1", "", "eng/web")
	ops := make([]*mesos.Offer_Operation, 0, 100_000)
	for n := range cap(ops) / 2 {
		name := ""
		if n%4 == 0 {
			name = fmt.Sprint("op", n)
		}
		ops = append(ops, reserving(name, one), unreserving("", one))
	}
	accept := acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, ops...)
	r.m.Step(r.now, Call{Framework: id, Stream: stream, Call: accept})
	for r.m.Unfinished() { // without the rig's checks, which would take minutes
		if n := r.m.Touched(); n > r.m.cfg.StepBudget {
			t.Fatalf("a step touched %d objects", n)
		}
		r.m.Step(r.now, TimerFired{ID: TimerID{Kind: TimerWork}})
	}
	if n := r.m.operations.len(); n != maxPending {
		t.Errorf("%d operations wait for the agent", n)
	}
	// Those that have ended have a limit of their own.
	for n := r.m.operationsOf.size(id); n < maxOperations; n++ {
		o := *r.m.operationsOf.first(id)
		if o.ID, o.UUID = fmt.Sprint("ended", n), [16]byte(uuidOf(n)); r.m.checkOperationID(r.m.frameworks.get(id), reserving(o.ID, one)) != nil {
			t.Fatalf("there is no room for operation %d", n)
		}
		r.m.end(&o, &linkv1.OperationStatus{State: int32(finished)})
	}
	if r.m.checkOperationID(r.m.frameworks.get(id), reserving("more", one)) == nil {
		t.Error("operations that aren't acknowledged have no limit")
	}
}

// TestLargeOperations makes calls with operations on many different resources. Few of them fit into a step, even if they fail.
func TestLargeOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))
	large := func(resources int) *mesos.Offer_Operation {
		op := reserving("large", reservedFor("cpus:1", "", "eng/web"))
		one := op.GetReserve().GetResources()[0]
		for n := range resources - 1 {
			another := proto.CloneOf(one)
			another.GetReservations()[0].Principal = proto.String(fmt.Sprint("p", n))
			op.Reserve.Resources = append(op.Reserve.Resources, another)
		}
		return op
	}
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, large(2000)))
	events := r.streams[stream]
	if got := events[len(events)-1].GetUpdateOperationStatus().GetStatus().GetMessage(); !strings.Contains(got, "too many resources") {
		t.Errorf("got %q", got)
	}

	const calls = 100
	accept := acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, slices.Repeat([]*mesos.Offer_Operation{large(1000)}, calls)...)
	r.m.Step(r.now, Call{Framework: id, Stream: stream, Call: accept})
	steps := 1
	for ; r.m.Unfinished(); steps++ {
		r.m.Step(r.now, TimerFired{ID: TimerID{Kind: TimerWork}})
	}
	if most := 20; steps < calls/most {
		t.Errorf("%d operations took %d steps, want at most %d in each", calls, steps, most)
	}
}

// TestAgentForgetsOperations checks what happens to operations if their agent restarts, disappears, or has dropped them.
func TestAgentForgetsOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(tenant(""))
	reserve := func(ops ...*mesos.Offer_Operation) {
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:4;mem:64")}, ops...))
	}
	one := reservedFor("cpus:1", "", "eng/web")
	reserve(reserving("kept", one), reserving("lost", one), reserving("", one))
	ops := r.ordered(conn)
	r.step(AgentGone{Conn: conn})
	conn = r.connect("instance-h1")
	reg := registering(agentInfo(agent, "h1"), nil)
	kept := proto.CloneOf(ops[0].GetOperation())
	kept.Status = &linkv1.OperationStatus{State: int32(finished), Uuid: uuidOf(1)}
	reg.Operations, reg.TotalNumber = []*linkv1.Operation{kept}, 7
	total, err := agentTotal(t).Sub(reservedFor("cpus:1", ""))
	if err != nil {
		t.Fatal(err)
	}
	total = mustAdd(t, total, one)
	for _, x := range wire.ToMesos(total, refined) {
		reg.TotalResources = append(reg.TotalResources, encode(x))
	}
	r.say(conn, reg)
	r.wantStatuses(stream, "lost DROPPED false")
	if a := r.m.State().Agent(agent); !a.Total.Equal(total) || !a.Free.Equal(total) || r.m.operations.len() != 1 {
		t.Fatalf("total %s, free %s, %d operations", a.Total, a.Free, r.m.operations.len())
	}
	// The framework comes back and hears how the operation has ended.
	info := tenant("")
	info.Id = &mesos.FrameworkID{Value: &id}
	stream, _ = r.subscribe(info)
	r.wantStatuses(stream, "kept FINISHED true")

	reserve(reserving("pending", one))
	if n := r.ordered(conn)[0].GetTotalNumber(); n != 7 {
		t.Errorf("the operation is for total %d", n)
	}
	// The agent's total changes at the same time, so it drops the operation.
	r.say(conn, &linkv1.ResourcesChanged{Resources: reg.GetTotalResources(), TotalNumber: 8})
	r.say(conn, operationEnded(r.ordered(conn)[0], mesos.OperationState_OPERATION_DROPPED, 2))
	if a := r.m.State().Agent(agent); !a.Total.Equal(total) || !a.Free.Equal(total) {
		t.Errorf("total %s, free %s", a.Total, a.Free)
	}
	reserve(reserving("late", one))
	r.advance(80 * time.Second)
	r.wantStatuses(stream, "kept FINISHED true", "pending DROPPED true", "late UNREACHABLE false")
}

func agentTotal(t *testing.T) resource.Resources {
	t.Helper()
	total, err := resource.Parse(testTotal, "*")
	if err != nil {
		t.Fatal(err)
	}
	return total
}

// TestNextMasterAdoptsOperations reports operations to a master that doesn't know them. Those of removed frameworks are
// acknowledged at once.
func TestNextMasterAdoptsOperations(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	_, gone := r.subscribe(tenant(""))
	r.step(Teardown{Framework: gone})
	conn := r.connect("i")
	reg := registering(agentInfo("old-S1", "h1"), nil)
	for n, framework := range []string{gone, "F1"} {
		reg.Operations = append(reg.Operations, &linkv1.Operation{
			Uuid: uuidOf(10 + n), FrameworkId: framework, Principal: "", Info: encode(reserving("op", reservedFor("cpus:1", "", "eng/web"))),
			Status: &linkv1.OperationStatus{State: int32(finished), Uuid: uuidOf(20 + n)},
		})
	}
	r.say(conn, reg)
	acked := 0
	for _, msg := range r.links[conn] {
		if a := msg.GetAcknowledgeOperation(); a != nil && string(a.GetOperationUuid()) == string(uuidOf(10)) {
			acked++
		}
	}
	if acked != 1 || r.m.operations.len() != 1 {
		t.Fatalf("%d acknowledged, %d left", acked, r.m.operations.len())
	}
	info := tenant("")
	info.Id = &mesos.FrameworkID{Value: proto.String("F1")}
	stream, _ := r.subscribe(info)
	r.wantStatuses(stream, "op FINISHED true")
	r.call("F1", stream, &scheduler.Call{Type: scheduler.Call_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: &scheduler.Call_ReconcileOperations{}})
	r.wantStatuses(stream, "op FINISHED true", "op FINISHED false")
	r.call("F1", stream, ackingOperation("old-S1", "op", 21))
	if r.m.operations.len() != 0 {
		t.Error("the operation is left")
	}
}

// TestOperatorReserves reserves resources that are offered, but not those that a task uses.
func TestOperatorReserves(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	conn, agent := r.agent("h1")
	stream, id := r.subscribe(framework("x"))
	r.call(id, stream, accepting([]string{r.mustOffer(id, "*", agent, "cpus:2;mem:64")}, command("t", agent, "cpus:2;mem:64")))
	r.mustOffer(id, "*", agent, "cpus:5;mem:64")
	r.mustOffer(id, "*", agent, "mem:64")
	var reply ReplyID
	try := func(op *mesos.Offer_Operation, code ReplyCode, want string) {
		t.Helper()
		reply++
		r.step(ApplyOperation{Agent: agent, Operation: op, Principal: "op", Reply: reply})
		if got := r.replies[reply]; got.Code != code || !strings.Contains(got.Message, want) {
			t.Errorf("reply %v, want %d %q", got, code, want)
		}
	}
	six := reservedFor("cpus:6", "op", "a")
	try(reserving("", reservedFor("cpus:7", "op", "a")), ReplyConflict, "does not contain cpus:7")
	if n := r.m.offers.len(); n != 2 {
		t.Fatalf("%d offers are left", n)
	}
	try(reserving("", reservedFor("cpus:6", "other", "a")), ReplyInvalid, "Invalid RESERVE operation on agent "+agent+" at slave(1)@h1:5051 (h1): A reserve")
	try(reserving("", six), ReplyOK, "")
	if n := r.m.offers.len(); n != 1 || r.types(stream)[len(r.types(stream))-1] != "RESCIND" {
		t.Errorf("%d offers are left; the framework heard %v", n, r.types(stream))
	}
	r.say(conn, operationEnded(r.ordered(conn)[0], finished, 0))
	if n := r.m.operations.len(); n != 0 {
		t.Errorf("%d operations are left", n)
	}
	change := reserving("", reservedFor("cpus:6", "op", "b"))
	change.Reserve.Source = wire.ToMesos(six, refined)
	try(change, ReplyOK, "")
	// No refusal shows the reservation for b.
	try(unreserving("", reservedFor("cpus:1", "op", "b", "b/made-up")), ReplyConflict, "{} does not contain")
	try(unreserving("", reservedFor("cpus:1", "other", "b")), ReplyConflict, "{} does not contain")
	try(unreserving("", six), ReplyConflict, "{} does not contain cpus(reservations: [(DYNAMIC,a,op)]):6")
	try(unreserving("", reservedFor("cpus:5", "op", "b")), ReplyOK, "")
	if total := r.m.State().Agent(agent).Total; !total.DynamicallyReserved().Equal(reservedFor("cpus:1", "op", "b")) {
		t.Errorf("total is %s", total)
	}
}

// TestForgedOperation lets an agent report the end of an operation that another one has. The next master believes the agent
// that was really told to carry it out, whichever comes first.
func TestForgedOperation(t *testing.T) {
	t.Parallel()
	secret := func(c *Config) { c.Secret = []byte("secret") }
	r := newRig(t, secret)
	conn, agent := r.agent("h1")
	info := tenant("")
	info.Id = &mesos.FrameworkID{Value: proto.String("F1")}
	stream, id := r.subscribe(info)
	r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:4;mem:64")}, reserving("op", reservedFor("cpus:1", "", "eng/web"))))
	real := proto.CloneOf(r.ordered(conn)[0].GetOperation())
	real.Status = &linkv1.OperationStatus{State: int32(finished), Uuid: uuidOf(1)}
	forged := proto.CloneOf(real)
	forged.Uuid, forged.Status = uuidOf(9), &linkv1.OperationStatus{State: int32(mesos.OperationState_OPERATION_DROPPED), Uuid: uuidOf(2)}
	for name, order := range map[string][]*linkv1.Operation{"first": {forged, real}, "last": {real, forged}} {
		next := newRig(t, secret)
		for _, op := range order {
			host, agentID := "h2", "other-S2"
			if op == real {
				host, agentID = "h1", agent
			}
			reg := registering(agentInfo(agentID, host), nil)
			reg.Operations = []*linkv1.Operation{op}
			next.say(next.connect("i-"+host), reg)
		}
		stream, _ := next.subscribe(info)
		if got := next.operationStatuses(stream); len(got) != 1 || got[0] != "op FINISHED true" {
			t.Errorf("the forged one comes %s: the framework heard %q", name, got)
		}
	}
}
