package master

import (
	"encoding/hex"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// reportedOperation is an operation on an agent whose end isn't acknowledged. Its description stays encoded, which takes a
// fraction of the memory.
type reportedOperation struct {
	*linkv1.Operation
	id       string
	kind     mesos.Offer_Operation_Type
	provider string
	source   resource.Resources // see Conversion.ReservedSource
	size     int                // how much it adds to the report's size
}

// reportedOperationSize returns the memory that an operation takes in a report. parts is the number of parts in its description, which is
// decoded to check it.
func reportedOperationSize(o *linkv1.Operation, parts int) int {
	return operationOverhead + proto.Size(o) + len(o.GetInfo()) + ownerSize(o.GetPrincipal()) + partOverhead*parts
}

func readOperation(m *linkv1.Operation) (*reportedOperation, error) {
	info := &mesos.Offer_Operation{}
	if err := decodeReported(m.GetInfo(), info); err != nil {
		return nil, err
	}
	o := &reportedOperation{Operation: m, id: info.GetId().GetValue(), kind: info.GetType()}
	if c, err := conversion.Of(info); err == nil {
		o.provider, o.source = c.Provider(), c.ReservedSource()
	}
	if len(m.GetUuid()) != 16 || len(m.GetStatus().GetUuid()) != 16 && !conversion.Waits(endOf(m.GetStatus().GetState())) {
		return nil, errors.New("the operation has no UUID")
	}
	if mesos.Offer_Operation_Type_name[int32(o.kind)] == "" { // each type has its own counters
		return nil, errors.New("the operation has an unknown type")
	}
	if len(m.GetPrincipal()) > linkv1.MaxFramework {
		return nil, errors.New("the operation's principal is too long")
	}
	err := validateID(m.GetFrameworkId())
	if o.id != "" || o.source.IsEmpty() { // agents report an operation without an ID only for its source
		err = errors.Join(err, validateID(o.id))
	}
	if err != nil {
		return nil, fmt.Errorf("operation: %w", err)
	}
	return o, nil
}

func (o *reportedOperation) key() string { return hex.EncodeToString(o.GetUuid()) }

// returnOperations reconciles the master's operations on a returning agent with those that the agent reports. The agent
// repeats how each has ended once it's registered.
func (m *Master) returnOperations(agent string, r *registration) {
	reported := make(map[string]bool, len(r.operations))
	loop.Each(m.budget, r.operations, func(ro *reportedOperation) { reported[ro.key()] = true })
	m.operationsOn.each(agent, func(o *Operation) {
		if !reported[o.key()] {
			m.endUnreportedOperation(o)
		}
	})
	loop.Each(m.budget, r.operations, func(ro *reportedOperation) {
		if o := m.operations.get(ro.key()); o == nil {
			m.adoptOperation(agent, r.peer, ro)
		} else if o.Agent == agent {
			m.end(o, ro.GetStatus())
		}
	})
}

// endUnreportedOperation ends an operation that the agent doesn't know. It never received the operation, or nobody wants to
// hear how that has ended.
func (m *Master) endUnreportedOperation(o *Operation) {
	ended := *o
	if conversion.Waits(o.State) {
		ended.State, ended.Message = mesos.OperationState_OPERATION_DROPPED, "Reconciliation: Operation is unknown to the agent"
	}
	m.sendOperationStatus(o, ended.Status())
	m.operations.remove(o.key())
	m.updateConverting(o.Agent)
}

// adoptOperation adds an operation that the master doesn't know. If no framework is waiting for it, the master keeps it only for its source.
func (m *Master) adoptOperation(agent, peer string, ro *reportedOperation) {
	o := &Operation{
		UUID: [16]byte(ro.GetUuid()), ID: ro.id, Framework: ro.GetFrameworkId(), Agent: agent, Type: ro.kind,
		Encoded: ro.GetInfo(), principal: ro.GetPrincipal(), provider: ro.provider, reported: true,
	}
	unique := [32]byte(append(ro.GetUuid()[:8:8], make([]byte, 24)...))
	o.proven = m.operationUUID(unique, agent, o) == o.UUID
	if o.proven {
		o.source = ro.source
		m.evictClaimant(&mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: &o.Framework}, Principal: &o.principal}, peer)
	}
	m.budget.Then(func() {
		a := m.agents.get(agent)
		if o.ID == "" || !m.ownsOperation(o, peer) || !m.replaceClaim(o) {
			if o.ID = ""; o.source.IsEmpty() || !conversion.Waits(endOf(ro.GetStatus().GetState())) {
				m.tell(a, operationAcknowledgement(ro.GetUuid(), ro.GetStatus().GetUuid()))
				return
			}
		}
		o.account, o.peer, o.reportSize = m.agentAccount(a), peer, ro.size
		m.end(o, ro.GetStatus())
	})
}

// ownsOperation reports whether an operation belongs to the framework with that id, which may not have subscribed yet. If the
// registry was lost, a proven operation counts more than a principal who has claimed the id since.
func (m *Master) ownsOperation(o *Operation, peer string) bool {
	known := m.owners.get(o.Framework)
	switch {
	case m.completedFramework(o.Framework):
		return false
	case known != nil && (known.Principal == o.principal || !known.Claimed || !o.proven):
		return known.Principal == o.principal
	case m.forgotten(o.Framework) || m.claimsAreFinal():
		return false
	}
	m.putOwner(&owner{id: o.Framework, Framework: registry.Framework{Principal: o.principal, Claimed: true}, peer: peer}, nil)
	return true
}

// replaceClaim makes room for a reported operation. If there is another one with its id, only a proven one can replace it,
// and only if that one isn't proven. An agent that was taken over could otherwise report the end of any operation.
func (m *Master) replaceClaim(o *Operation) bool {
	other := m.operationsOf.find(o.Framework, o.ID)
	if other == nil {
		return true
	}
	if !o.proven || !other.reported || other.proven {
		return false
	}
	m.operations.remove(other.key())
	return true
}
