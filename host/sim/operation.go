package sim

import (
	"encoding/hex"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// operation is an offer operation that a framework has given an id.
type operation struct {
	f         *framework
	id, agent string
	// stored is how the operation has ended on its agent, according to the agent's disk, or 0.
	stored mesos.OperationState
	// lost is set if the agent has given up its id or its disk, or was told to forget the operation along with its framework.
	lost bool
	// state is the latest that the framework has heard. ended is set once it's final.
	state mesos.OperationState
	ended bool
	// acknowledged is set once the framework has acknowledged that.
	acknowledged bool
}

// operated adds the operations of an ACCEPT.
func (l *ledger) operated(f *framework, agent string, ops []*mesos.Offer_Operation) {
	for _, op := range ops {
		if id := op.GetId().GetValue(); id != "" {
			o := &operation{f: f, id: id, agent: agent}
			f.operations = append(f.operations, o)
		}
	}
}

func (f *framework) operation(id string) *operation {
	for _, o := range f.operations {
		if o.id == id {
			return o
		}
	}
	return nil
}

// openOperations returns the operations of which the framework hasn't heard the end.
func (f *framework) openOperations() []*operation {
	var out []*operation
	for _, o := range f.operations {
		if !o.ended {
			out = append(out, o)
		}
	}
	return out
}

// storedOperations records the operations that an agent has written to its disk.
func (l *ledger) storedOperations(changes []record.Op) {
	for _, c := range changes {
		if c.Value == nil {
			continue
		}
		stored, err := record.ReadOperation(c.Value)
		if err != nil {
			l.w.violate("an agent writes an unreadable operation: %v", err)
			return
		}
		if stored.State == uint64(mesos.OperationState_OPERATION_FINISHED) {
			l.w.cover.hit("operation", decode[mesos.Offer_Operation](stored.Info).GetType().String())
		}
		if f := l.byID[stored.Framework]; f != nil {
			if o := f.operation(decode[mesos.Offer_Operation](stored.Info).GetId().GetValue()); o != nil {
				o.stored = mesos.OperationState(stored.State) //nolint:gosec // a small number
			}
		}
	}
}

// lostOperations records that an agent's unacknowledged operations are gone for good.
func (l *ledger) lostOperations(agent string) {
	for _, f := range l.frameworks {
		for _, o := range f.operations {
			if o.agent == agent {
				o.lost = true
			}
		}
	}
}

// heardOperation checks and records what a framework has heard about an operation. The final state must be the one on the
// agent's disk, and never changes.
func (l *ledger) heardOperation(f *framework, s *mesos.OperationStatus, by *leader) {
	l.w.cover.hit("state", s.GetState().String())
	o := f.operation(s.GetOperationId().GetValue())
	if o == nil {
		l.w.violate("framework %s heard of operation %s, which it never asked for", f.name, s.GetOperationId().GetValue())
		return
	}
	if by.deposed && s.Uuid == nil {
		return // it doesn't know what has happened since
	}
	unknown := s.GetState() == mesos.OperationState_OPERATION_UNKNOWN
	switch s.GetState() {
	case mesos.OperationState_OPERATION_FINISHED, mesos.OperationState_OPERATION_FAILED, mesos.OperationState_OPERATION_ERROR,
		mesos.OperationState_OPERATION_DROPPED, mesos.OperationState_OPERATION_GONE_BY_OPERATOR, mesos.OperationState_OPERATION_UNKNOWN:
	default:
		if !o.ended {
			o.state = s.GetState()
		}
		return
	}
	switch {
	case o.ended && (o.state == s.GetState() || unknown || o.state == mesos.OperationState_OPERATION_GONE_BY_OPERATOR || o.lost || f.over()):
		return // a repeat, or the answer to a question from before
	case o.ended && s.GetMessage() == "Reconciliation: Agent is gone":
		return // also a question from before; the master has forgotten the operation with its agent
	case o.ended:
		l.w.violate("operation %s of %s has ended with %s, but its framework was then told %s", o.id, f.name, o.state, s.GetState())
	case s.GetState() == mesos.OperationState_OPERATION_GONE_BY_OPERATOR: // whatever the agent would have said
	case !o.lost && !f.over() && o.stored != 0 && o.stored != s.GetState():
		l.w.violate("operation %s of %s has ended with %s on its agent, but its framework was told %s", o.id, f.name, o.stored, s.GetState())
	case s.GetState() == mesos.OperationState_OPERATION_FINISHED && o.stored == 0:
		l.w.violate("framework %s was told that operation %s has finished, but no agent has stored that", f.name, o.id)
	}
	o.ended, o.state = true, s.GetState()
}

// operations returns some operations, and what they make of all that is left of an offer.
func (s *client) operations(left resource.Resources, role string) (ops []*mesos.Offer_Operation, _ resource.Resources) {
	for _, choose := range []func(resource.Resources, string) *mesos.Offer_Operation{s.reserve, s.changeVolume, s.createVolume, s.changeDisk} {
		op := choose(left, role)
		if op == nil {
			continue
		}
		if s.w.chance(0.7) {
			op.Id = &mesos.OperationID{Value: proto.String(s.w.id("op"))}
		}
		c, err := conversion.Of(op)
		if op.GetGrowVolume() != nil || op.GetShrinkVolume() != nil {
			c.To = resource.Resources{} // it comes with a later offer
		}
		if err == nil {
			left, err = conversion.Conversion{From: c.From.Allocate(left.AllocationRoles()[0]), To: c.To.Allocate(left.AllocationRoles()[0])}.Apply(left)
		}
		if err != nil {
			s.w.violate("%s: prepare %s: %v", s.name(), op.GetType(), err)
		}
		ops = append(ops, op)
	}
	return ops, left
}

// reserve returns an operation that changes the reservations of some resources, or nil.
func (s *client) reserve(left resource.Resources, role string) *mesos.Offer_Operation {
	if !s.w.chance(0.3) {
		return nil
	}
	format := wire.Format{RefinedReservations: s.has(mesos.FrameworkInfo_Capability_RESERVATION_REFINEMENT)}
	op := &mesos.Offer_Operation{}
	kept := left.DynamicallyReserved().ReservedTo(role).Minus(left.PersistentVolumes())
	if !kept.IsEmpty() && s.w.chance(0.6) {
		op.Type = mesos.Offer_Operation_UNRESERVE.Enum()
		op.Unreserve = &mesos.Offer_Operation_Unreserve{Resources: wire.ToMesos(kept, format)}
	} else {
		part := s.carve(left.Filter(func(r resource.Resource) bool {
			return len(r.Reservations) == 0 || format.RefinedReservations && resource.IsStrictSubrole(role, r.ReservationRole())
		}))
		if disk, ok := s.pick(left.Unreserved(), isSpace); ok {
			disk.Scalar = min(disk.Scalar, 20_000)
			part = sum(part, disk)
		}
		made, err := part.PushReservation(resource.Reservation{
			Type: resource.Dynamic, Role: role, Principal: s.principal, HasPrincipal: s.principal != "",
		})
		if err != nil || part.IsEmpty() { // such as role *
			return nil
		}
		op.Type = mesos.Offer_Operation_RESERVE.Enum()
		op.Reserve = &mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(made, format)}
	}
	return op
}

// operationUpdate handles the end of an operation. It acknowledges it at once, later, or not before it's repeated.
func (s *client) operationUpdate(status *mesos.OperationStatus) {
	s.w.ledger.heardOperation(s.owner, status, s.stream.l)
	if status.Uuid == nil {
		return
	}
	acknowledge := func() {
		if s.call(&scheduler.Call{
			Type: scheduler.Call_ACKNOWLEDGE_OPERATION_STATUS.Enum(), AcknowledgeOperationStatus: &scheduler.Call_AcknowledgeOperationStatus{
				AgentId: status.GetAgentId(), OperationId: status.GetOperationId(), Uuid: status.GetUuid().GetValue(),
			},
		}) {
			if o := s.owner.operation(status.GetOperationId().GetValue()); o != nil {
				o.acknowledged = true
			}
		}
	}
	if s.w.calm || !s.w.chance(s.w.plan.lazy) {
		acknowledge()
	} else if s.w.chance(0.5) {
		s.soon(100*time.Millisecond, 12*time.Second, acknowledge)
	}
}

// reconcileOperations asks how the open operations have ended.
func (s *client) reconcileOperations() {
	ask := &scheduler.Call_ReconcileOperations{}
	for _, o := range s.owner.openOperations() {
		ask.Operations = append(ask.Operations, &scheduler.Call_ReconcileOperations_Operation{
			OperationId: &mesos.OperationID{Value: &o.id}, AgentId: &mesos.AgentID{Value: &o.agent},
		})
	}
	if len(ask.Operations) > 0 {
		s.call(&scheduler.Call{Type: scheduler.Call_RECONCILE_OPERATIONS.Enum(), ReconcileOperations: ask})
	}
}

// notSaved records a change that the disk had no room for. If the operation is already on disk, its provider has stored the result.
func (c *agentCheck) notSaved(op agent.SaveOperations) {
	c.p.w.cover.hit("outcome", "operations not saved")
	for _, change := range op.Changes {
		if c.p.m.disk.operations[change.Key] != nil {
			c.p.w.ledger.storedOperations([]record.Op{change})
		} else {
			c.unsaved[change.Key] = true
		}
	}
}

// saidOperation checks that an agent reports only what it has stored, or the failure of what it couldn't store.
func (c *agentCheck) saidOperation(u *linkv1.OperationUpdate) {
	key := hex.EncodeToString(u.GetOperationUuid())
	failed := c.unsaved[key] && u.GetStatus().GetState() != int32(mesos.OperationState_OPERATION_FINISHED)
	if len(u.GetStatus().GetUuid()) > 0 && !failed && c.p.m.disk.operations[key] == nil {
		c.p.w.violate("%s reports the end of operation %s, which it has not stored", c.p.name, key)
	}
}

// acknowledgedOperation checks that a master acknowledges only what a framework has acknowledged, unless that is gone.
func (c *masterCheck) acknowledgedOperation(a *linkv1.AcknowledgeOperation) {
	w := c.l.w
	for _, m := range w.machines {
		value := m.disk.operations[hex.EncodeToString(a.GetOperationUuid())]
		if value == nil {
			continue
		}
		stored, _ := record.ReadOperation(value)
		f := w.ledger.byID[stored.Framework]
		if f == nil {
			continue
		}
		o, known := f.operation(decode[mesos.Offer_Operation](stored.Info).GetId().GetValue()), c.l.state.Framework(f.id)
		switch {
		case o == nil || o.acknowledged:
		case c.removes(f.id):
			o.lost = true // the framework can return if the registry never learns of its removal
		case w.lostID(f):
			o.lost = true // the framework can get its id back if the registry loses the owners again
		case known == nil:
			o.lost = true // the framework didn't return in time after a failover, but it can still claim its forgotten id
		case !f.over() && !c.l.deposed:
			w.violate("%s acknowledges operation %s, but framework %s did not", c.l.name, o.id, f.name)
		}
	}
}

// removes reports whether the master has removed a framework, or may be partway through removing it.
func (c *masterCheck) removes(id string) bool {
	if f := c.l.state.Framework(id); f != nil {
		return !f.Connected && c.l.m.Unfinished()
	}
	for f := range c.l.state.CompletedFrameworks() {
		if f.ID == id {
			return true
		}
	}
	return false
}

// reserved returns what is dynamically reserved according to the disk.
func (d *disk) reservedResources() resource.Resources {
	if d.reserved == nil {
		return resource.Resources{}
	}
	value, err := record.ReadReserved(d.reserved)
	if err != nil {
		d.w.violate("an agent has stored unreadable reservations: %v", err)
		return resource.Resources{}
	}
	all, err := wire.FromMesos(decode[mesos.Offer_Operation_Reserve](value.Resources).GetResources())
	if err != nil {
		d.w.violate("an agent has stored invalid reservations: %v", err)
	}
	return all
}

// keepOperations makes a change of reservations and operations in the durable store. Nothing may be reserved twice.
func (m *machine) keepOperations(op agent.SaveOperations) {
	d := m.disk
	if op.Reserved != nil {
		d.reserved = op.Reserved
		if all := d.reservedResources(); !conversion.Restore(m.total, all).Contains(all) {
			m.w.violate("%s has reserved %s, but has only %s", m.name, all, m.total)
		}
	}
	m.changeFolders(op.Volumes)
	m.w.ledger.storedOperations(op.Changes)
	for _, c := range op.Changes {
		if c.Value == nil {
			delete(d.operations, c.Key)
		} else {
			d.operations[c.Key] = c.Value
		}
	}
}

// operate makes an operator reserve some resources of an agent, or give all of them back.
func (w *world) operate() bool {
	if w.leader == nil {
		return false
	}
	for a := range w.leader.state.Agents() {
		if w.chance(0.5) {
			continue
		}
		op := &mesos.Offer_Operation{}
		if kept := a.Total.DynamicallyReserved().Minus(a.Total.PersistentVolumes()); !kept.IsEmpty() && w.chance(0.7) {
			op.Type, op.Unreserve = mesos.Offer_Operation_UNRESERVE.Enum(), &mesos.Offer_Operation_Unreserve{Resources: wire.ToMesos(kept, wire.Format{RefinedReservations: true})}
		} else {
			one, err := resource.New(resource.Resource{Name: "cpus", Scalar: 300})
			if err == nil {
				one, err = one.PushReservation(resource.Reservation{Type: resource.Dynamic, Role: "a", Principal: "operator", HasPrincipal: true})
			}
			if err != nil {
				panic(fmt.Sprintf("sim: reservation: %v", err))
			}
			op.Type, op.Reserve = mesos.Offer_Operation_RESERVE.Enum(), &mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(one, wire.Format{RefinedReservations: true})}
		}
		w.lastID++
		w.leader.post(master.ApplyOperation{Agent: a.ID, Operation: op, Principal: "operator", Reply: master.ReplyID(w.lastID)})
		return true
	}
	return false
}
