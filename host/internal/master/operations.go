package master

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"google.golang.org/protobuf/proto"
)

// Operation is an offer operation that changes an agent's resources, such as RESERVE. The master counts its result at once,
// so that tasks can use it. It keeps the operation until that has ended and, if the framework has given it an id, until the
// framework has acknowledged how. An Operation in a State never changes.
type Operation struct {
	rev uint64

	UUID [16]byte
	// ID is the id that its framework has given it, or empty.
	ID string
	// Framework is empty for an operator's operation.
	Framework string
	Agent     string
	Type      mesos.Offer_Operation_Type
	// Encoded is the encoded Offer.Operation. Its resources are in refined format.
	Encoded []byte
	State   mesos.OperationState
	// Message says why the operation has failed, or is empty.
	Message string
	// StatusUUID is the uuid that the framework must acknowledge. It's all zero as long as there is nothing to acknowledge.
	StatusUUID [16]byte

	provider  string // that carries it out; empty for the agent
	converted []byte // see linkv1.OperationStatus
	principal string // of the framework
	operator  string // the principal who has called the operator API, if this master knows it
	account   *account
	source    resource.Resources // see Conversion.ReservedSource
	reported  bool               // the master learned of it from its agent
	proven    bool               // the agent has proved that a master has sent it
	// The operation counts as reportSize bytes against its principal's limit on peer. Both are zero if it has neither an ID nor a source, because
	// agents don't report such operations.
	peer       string
	reportSize int
}

// Info decodes the operation.
func (o *Operation) Info() *mesos.Offer_Operation {
	info := &mesos.Offer_Operation{}
	mustDecode(o.Encoded, info)
	return info
}

// BelongsTo reports whether f, which may be nil, is the operation's framework. An operation can outlive its framework, and another
// principal can get the ID.
func (o *Operation) BelongsTo(f *Framework) bool {
	return f != nil && f.ID == o.Framework && f.Principal == o.principal
}

// Status returns the latest status, without its uuid.
func (o *Operation) Status() *mesos.OperationStatus {
	s := &mesos.OperationStatus{State: o.State.Enum(), AgentId: &mesos.AgentID{Value: &o.Agent}}
	if o.ID != "" {
		s.OperationId = &mesos.OperationID{Value: &o.ID}
	}
	if o.Message != "" {
		s.Message = &o.Message
	}
	if o.provider != "" {
		var made mesos.Offer_Operation_Reserve
		mustDecode(o.converted, &made)
		s.ResourceProviderId, s.ConvertedResources = &mesos.ResourceProviderID{Value: &o.provider}, made.GetResources()
	}
	return s
}

const (
	// maxOperationMessage limits the length of the messages that agents send, in bytes.
	maxOperationMessage = 512
	operationOverhead   = 512 + maxOperationMessage
)

func (o *Operation) size() int {
	return operationOverhead + len(o.Encoded) + len(o.converted) + len(o.principal) + len(o.ID) + len(o.provider)
}

func (o *Operation) key() string { return hex.EncodeToString(o.UUID[:]) }

// queue names the operations that count together for maxPending and maxKeptBytes.
func (o *Operation) queue() string { return queueOf(o.Agent, cmp.Or(o.principal, o.operator)) }

func queueOf(agent, principal string) string { return agent + "/" + principal }

func (t *tables) initOperations(m *Master) {
	t.operations = newTable(m, (*Operation).key)
	t.keptBytes, t.pendingBytes, t.makingDisks = map[string]int{}, map[string]int{}, map[string]int{}
	t.converting = map[string]resource.Resources{}
	t.operations.rev = func(o *Operation) *uint64 { return &o.rev }
	t.operations.count = func(o *Operation, n int) {
		if m.charge(o.account, n*o.size(), 0); o.proven {
			m.chargePrincipal(o.principal, n*o.size())
		}
		m.launched.add(occupant{principal: o.principal, peer: o.peer}, n*o.reportSize)
		addTo(t.keptBytes, o.queue(), n*o.size())
		if o.State == mesos.OperationState_OPERATION_PENDING {
			addTo(t.pendingBytes, o.queue(), n*len(o.Encoded))
		}
		t.countSource(o, n)
		if o.Type == mesos.Offer_Operation_CREATE_DISK && conversion.Waits(o.State) {
			addTo(t.makingDisks, o.Agent, n*o.diskRoom())
			addTo(t.makingDisks, o.queue(), n*o.diskRoom())
		}
	}
	t.operationsOn = newIndex(&t.operations, func(o *Operation) place { return place{group: o.Agent} })
	t.operationsPending = newIndex(&t.operations, func(o *Operation) place {
		if o.State != mesos.OperationState_OPERATION_PENDING {
			return place{}
		}
		return place{group: o.queue()}
	})
	t.operationsOf = newIndex(&t.operations, func(o *Operation) place {
		if o.ID == "" {
			return place{}
		}
		return place{o.Framework, o.ID}
	})
}

// operate makes an agent carry out a principal's operation. The framework is nil if it comes from the operator API; the resources are
// then free and not allocated. Otherwise, the framework has been offered them.
func (m *Master) operate(a *Agent, f *Framework, principal string, op *mesos.Offer_Operation, c conversion.Conversion) error {
	op = c.Normalize(op)
	if err := checkParts(op); err != nil {
		return err
	}
	if err := m.checkRoomFor(a, principal, c.Unallocate()); err != nil {
		return err
	}
	if err := m.checkReserved(a, principal, c.Unallocate()); err != nil {
		return err
	}
	o := &Operation{
		ID: op.GetId().GetValue(), Agent: a.ID, Type: op.GetType(), Encoded: encode(op),
		State: mesos.OperationState_OPERATION_PENDING, provider: c.Provider(), source: c.ReservedSource(),
	}
	if f == nil {
		o.operator = principal
	} else {
		o.Framework, o.principal = f.ID, principal
	}
	if err := m.checkMemory(principal, o.size()); err != nil && (f != nil || principal != "") {
		return err
	}
	if err := cmp.Or(m.checkQueue(o), m.checkOperationTenancy(a, o), m.checkDiskRoom(a, principal, o, c)); err != nil {
		return err
	}
	o.account = m.accountOf(principal)
	m.nextOperation++
	o.UUID = m.operationUUID(sha256.Sum256(fmt.Appendf(nil, "%s-operation-%d", m.cfg.ID, m.nextOperation)), a.ID, o)
	a.convert(o.Framework, c)
	m.countReserved(a, a.reported)
	m.operations.put(o)
	if c.To.IsEmpty() { // the agent will report what its resource provider has made
		m.updateAllocator(allocator.Recovered{Framework: o.Framework, Agent: a.ID, Resources: c.From})
		a.converting = m.converting[a.ID]
		m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	} else {
		m.updateAllocator(allocator.Converted{Framework: o.Framework, Agent: a.ID, From: c.From, To: c.To})
	}
	m.tell(a, &linkv1.ToAgent{Body: &linkv1.ToAgent_ApplyOperation{ApplyOperation: &linkv1.ApplyOperation{
		Operation:   &linkv1.Operation{Uuid: o.UUID[:], FrameworkId: o.Framework, Principal: o.principal, Info: o.Encoded},
		TotalNumber: a.totals,
	}}})
	return nil
}

// checkParts checks the size of an operation after roles have been added to it. If the agent refused it, it would also drop other
// frameworks' pending operations.
func checkParts(op *mesos.Offer_Operation) error {
	most := conversion.MaxParts
	if op.GetType() == mesos.Offer_Operation_CREATE_DISK {
		most /= 2 // the driver adds an ID and metadata, and DESTROY_DISK must have room for all of it
	}
	if conversion.OperationParts(op) > most {
		return mesosErrorf("The operation has too many resources, ranges or labels: use several operations, or fewer labels")
	}
	return nil
}

// weigh counts an operation or a task that takes longer as several objects: one whose resources have many parts, or on an
// agent that has many resources. Call it before the resources are read. It counts no more than it takes to end the step.
func (m *Master) weigh(a *Agent, parts int) {
	const perTouch, most = 16, 60
	for range min(a.Total.Len()/perTouch, most, m.budget.Room()) {
		m.budget.Touch()
	}
	m.weighParts(parts)
}

// weighParts charges the step for an unusually large number of parts, and ends it if there are very many. Sorting or copying them can take
// milliseconds.
func (m *Master) weighParts(parts int) {
	const usual, perTouch, many = 64, 4, 256
	if parts > many {
		m.budget.End()
		return
	}
	for range min((parts-usual)/perTouch, m.budget.Room()) {
		m.budget.Touch()
	}
}

// largeUse is the size, in bytes, above which used and offered resources are slow to go through.
const largeUse = 16 << 10

// weighOperation is weigh for an operation, which may also go through everything that is used or offered on its agent.
func (m *Master) weighOperation(a *Agent, op *mesos.Offer_Operation) {
	m.weigh(a, conversion.OperationParts(op))
	m.budget.Weigh(4 * a.Total.Size()) // it's copied several times
	m.weighUses(a)
}

// weighUses ends the step if an agent's used and offered resources are slow to go through.
func (m *Master) weighUses(a *Agent) {
	size := 0
	for i := range a.Uses {
		if size += a.Uses[i].size(); size > largeUse {
			m.budget.End()
			return
		}
	}
}

// weighUse ends the step if a framework's used and offered resources on an agent have many roles, volumes or ranges. Adding or removing
// a task or an offer copies all of them. On an overcommitted agent, each removal goes through the other frameworks' resources, too.
func (m *Master) weighUse(a *Agent, framework string) {
	m.budget.Weigh(a.Free.Size()) // any framework can split its ports into thousands of ranges
	if a.overcommitted {
		m.weighUses(a)
	} else if i, found := slices.BinarySearchFunc(a.Uses, framework, compareUse); found && a.Uses[i].size() > largeUse {
		m.budget.End()
	}
}

// operationUUID returns an operation's id. The first half comes from unique, and the second half proves to later masters that
// a master has sent the operation to that agent. See proof.go.
func (m *Master) operationUUID(unique [32]byte, agent string, o *Operation) [16]byte {
	unique[6] = unique[6]&0x0f | 0x80 // version 8: the contents are up to us
	h := hmac.New(sha256.New, m.secret)
	h.Write(unique[:8])
	h.Write([]byte(agent + "\x00" + ownedID(o.principal, o.Framework))) // ids never contain a zero byte
	h.Write(o.Encoded)
	u := [16]byte(append(unique[:8:8], h.Sum(nil)[:8]...))
	u[8] = u[8]&0x3f | 0x80
	return u
}

// endOf returns the state of an operation according to its agent.
func endOf(state int32) mesos.OperationState {
	switch s := mesos.OperationState(state); s {
	case mesos.OperationState_OPERATION_FINISHED, mesos.OperationState_OPERATION_ERROR, mesos.OperationState_OPERATION_DROPPED,
		mesos.OperationState_OPERATION_PENDING, mesos.OperationState_OPERATION_UNREACHABLE, mesos.OperationState_OPERATION_GONE_BY_OPERATOR:
		return s
	}
	return mesos.OperationState_OPERATION_FAILED
}

// end records how an operation has ended, or that it waits for a resource provider. It returns the operation as it is now.
func (m *Master) end(before *Operation, s *linkv1.OperationStatus) *Operation {
	o := new(*before)
	// A result is about as large as its operation. The framework pays for the memory, so an agent can't add much.
	if made := s.GetConverted(); o.provider != "" && len(made) <= min(len(o.Encoded)+8<<10, linkv1.MaxConverted) &&
		(o.account.shared == nil || m.checkPeer(o.account.shared.name, len(made)-len(o.converted)) == nil) &&
		decodeReported(made, &mesos.Offer_Operation_Reserve{}) == nil {
		o.converted = made
	}
	if conversion.Waits(o.State) && !conversion.Waits(endOf(s.GetState())) {
		kind, state := strings.ToLower(o.Type.String()), strings.ToLower(strings.TrimPrefix(endOf(s.GetState()).String(), "OPERATION_"))
		m.counters().add(m.rev, "operations/"+state)
		m.counters().add(m.rev, "operations/"+kind+"/"+state)
	}
	o.State, o.Message = endOf(s.GetState()), display.Excerpt(s.GetMessage(), maxOperationMessage)
	if len(s.GetUuid()) == len(o.StatusUUID) {
		o.StatusUUID = [16]byte(s.GetUuid())
	}
	m.operations.put(o)
	m.updateConverting(o.Agent)
	return o
}

// operationUpdate handles an agent's report of how an operation has ended.
func (m *Master) operationUpdate(a *Agent, u *linkv1.OperationUpdate) {
	m.count(countOperationUpdates)
	o := m.operations.get(hex.EncodeToString(u.GetOperationUuid()))
	if o == nil || o.Agent != a.ID { // its framework has been removed, or has already acknowledged it
		m.count(countInvalidOperationUpdates)
		m.tell(a, operationAcknowledgement(u.GetOperationUuid(), u.GetStatus().GetUuid()))
		return
	}
	m.count(countValidOperationUpdates)
	before := o.State
	if o = m.end(o, u.GetStatus()); conversion.Waits(o.State) {
		if o.State != before {
			m.sendOperation(o)
		}
		return
	}
	if o.ID != "" {
		m.sendOperation(o)
		return
	}
	if o.State != mesos.OperationState_OPERATION_FINISHED {
		m.complain(slog.LevelWarn, o.principal, "operation failed", slog.String("framework", o.Framework), slog.String("agent", o.Agent),
			slog.String("type", o.Type.String()), slog.String("reason", o.Message))
	}
	if o.StatusUUID != [16]byte{} { // see dropOperations
		m.tell(a, operationAcknowledgement(o.UUID[:], o.StatusUUID[:]))
	}
	m.operations.remove(o.key())
}

func operationAcknowledgement(uuid, status []byte) *linkv1.ToAgent {
	return &linkv1.ToAgent{Body: &linkv1.ToAgent_AcknowledgeOperation{
		AcknowledgeOperation: &linkv1.AcknowledgeOperation{OperationUuid: uuid, StatusUuid: status},
	}}
}

// sendOperation tells the framework how an operation has ended, if the framework is connected.
func (m *Master) sendOperation(o *Operation) {
	s := o.Status()
	if o.StatusUUID != [16]byte{} {
		s.Uuid = &mesos.UUID{Value: o.StatusUUID[:]}
	}
	m.sendOperationStatus(o, s)
}

func (m *Master) sendOperationStatus(o *Operation, s *mesos.OperationStatus) {
	f := m.frameworks.get(o.Framework)
	if o.ID == "" || !o.BelongsTo(f) || !f.Connected {
		return
	}
	m.emit(SendScheduler{Framework: f.ID, Stream: f.Stream, Losable: o.reported && !o.proven, Event: operationEvent(s)})
}

func operationEvent(s *mesos.OperationStatus) *scheduler.Event {
	return &scheduler.Event{
		Type:                  scheduler.Event_UPDATE_OPERATION_STATUS.Enum(),
		UpdateOperationStatus: &scheduler.Event_UpdateOperationStatus{Status: s},
	}
}

// acknowledgeOperation forwards an acknowledgement to the agent, and forgets the operation.
func (m *Master) acknowledgeOperation(f *Framework, call *scheduler.Call_AcknowledgeOperationStatus) {
	m.count(countOperationAcks)
	o := m.operationsOf.find(f.ID, call.GetOperationId().GetValue())
	a := m.agents.get(call.GetAgentId().GetValue())
	if o == nil || a == nil || !a.Connected || o.Agent != a.ID || conversion.Waits(o.State) || string(o.StatusUUID[:]) != string(call.GetUuid()) {
		m.count(countInvalidOperationAcks)
		return
	}
	m.count(countValidOperationAcks)
	m.tell(a, operationAcknowledgement(o.UUID[:], o.StatusUUID[:]))
	m.operations.remove(o.key())
}

// loseOperations forgets the operations on an agent that is leaving, and tells their frameworks why. If the agent comes
// back, it reports those that aren't acknowledged.
func (m *Master) loseOperations(agent string, state mesos.OperationState) {
	m.operationsOn.each(agent, func(o *Operation) {
		if conversion.Waits(o.State) {
			lost := *o
			lost.State, lost.Message = state, operationMessages[state]
			m.sendOperationStatus(o, lost.Status())
		}
		m.operations.remove(o.key())
	})
}

// dropOperations forgets the operations of a framework that was removed. It tells the agents that nobody will acknowledge
// them. Pending ones only lose their ID: they still count toward maxPending, or a tenant could pile up any number of them.
func (m *Master) dropOperations(framework string) {
	m.operationsOf.each(framework, func(o *Operation) {
		if o.State == mesos.OperationState_OPERATION_PENDING && !o.reported || o.holdsSource() {
			unnamed := *o
			unnamed.ID = ""
			m.operations.put(&unnamed)
			return
		}
		if a := m.agents.get(o.Agent); a != nil && o.StatusUUID != [16]byte{} {
			m.tell(a, operationAcknowledgement(o.UUID[:], o.StatusUUID[:]))
		}
		m.operations.remove(o.key())
		m.updateConverting(o.Agent)
	})
}

// resendOperations tells a framework on a new stream how its operations have ended.
func (m *Master) resendOperations(framework string) {
	m.operationsOf.each(framework, func(o *Operation) {
		if o.StatusUUID != [16]byte{} {
			m.sendOperation(o)
		}
	})
}

// operationMetrics adds the present numbers of operations. The other metrics count how they have ended.
func (s *State) operationMetrics(m map[string]float64) {
	for o := range s.Operations() {
		for _, prefix := range []string{"master/operations/", "master/operations/" + strings.ToLower(o.Type.String()) + "/"} {
			m[prefix+"total"]++
			if o.State == mesos.OperationState_OPERATION_PENDING {
				m[prefix+"pending"]++
			}
		}
	}
}

// reconcileOperations sends a framework the state of the given operations, or of all that it has given an id.
func (m *Master) reconcileOperations(f *Framework, ops []*scheduler.Call_ReconcileOperations_Operation) {
	m.count(countReconcileOperations)
	if len(ops) == 0 {
		m.operationsOf.each(f.ID, func(o *Operation) { m.sendOperationStatus(o, o.Status()) })
		return
	}
	loop.Each(m.budget, ops, func(op *scheduler.Call_ReconcileOperations_Operation) {
		if o := m.operationsOf.find(f.ID, op.GetOperationId().GetValue()); o != nil {
			m.sendOperationStatus(o, o.Status())
			return
		}
		missing, _ := m.missing(op.GetAgentId().GetValue())
		state := operationStates[missing]
		m.send(f, operationEvent(&mesos.OperationStatus{
			OperationId: op.GetOperationId(), State: state.Enum(), Message: proto.String("Reconciliation: " + operationMessages[state]),
			AgentId: op.GetAgentId(), ResourceProviderId: op.GetResourceProviderId(),
		}))
	})
}
