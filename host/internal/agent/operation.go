package agent

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/persistent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Offer operations, such as RESERVE, change the agent's resources. Each change is on disk before the agent reports it or
// handles the master's next message, so that no task ever uses a reservation that a reboot undoes. If the disk is full, the operation fails.

// operation is an offer operation that waits for a resource provider, or for its framework to acknowledge its end.
type operation struct {
	record.Operation
	backoff time.Duration
	unsaved bool // it has ended without ever being on disk
	// These are known until it has ended.
	conversion conversion.Conversion // without roles
	named      bool                  // its framework has given it an id
	destroyed  []string              // the creator of each volume whose folder it deletes
}

func (o *operation) waits() bool { return conversion.Waits(mesos.OperationState(o.State)) } //nolint:gosec // states are small numbers

func (o *operation) key() string { return operationKey(o.UUID) }

func operationKey(uuid []byte) string { return hex.EncodeToString(uuid) }

func (o *operation) timer() TimerID { return TimerID{Kind: TimerOperation, Key: o.key()} }

func (o *operation) status() *linkv1.OperationStatus {
	return &linkv1.OperationStatus{State: int32(o.State), Message: o.Message, Uuid: o.Status, Converted: o.Converted} //nolint:gosec // states are small numbers
}

func (o *operation) linkMessage() *linkv1.Operation {
	return &linkv1.Operation{Uuid: o.UUID, FrameworkId: o.Framework, Principal: o.Principal, Info: o.Info, Status: o.status()}
}

func (a *Agent) keepOperation(o *operation) {
	if !o.waits() { // decoded resources take much more memory than the master counts, and a tenant may never acknowledge the end
		o.conversion = conversion.Conversion{}
	}
	a.operations[o.key()] = o
	a.view.operations, _, _ = a.view.operations.Insert([]byte(o.key()), new(o.Operation))
}

func (a *Agent) forgetOperation(key string) {
	if o := a.operations[key]; o != nil {
		a.view.record(Change{Framework: &Framework{Principal: o.Principal}, Forgotten: len(o.UUID) + len(o.Info) + len(o.Converted)})
	}
	delete(a.operations, key)
	a.view.operations, _, _ = a.view.operations.Delete([]byte(key))
}

// maxOperations is the most operations that are saved at once. Acknowledgements take less time, so they don't count.
const maxOperations = 40

// operating is a batch of operations and acknowledgements that is being saved.
type operating struct {
	a    *Agent
	conn ConnID
	// reserved, free and known are Agent.reserved, Agent.free and link.total after the operations.
	reserved, free, known resource.Resources
	changed               []*operation
	acknowledged          []string
	changes               []record.Op
	volumes               []persistent.Change
	tell                  []SendProvider
	// disagrees is set if the master thinks that an operation succeeded, although it didn't.
	disagrees bool
	// applied holds the operations from the master. subscribed holds the providers as they were before those operations.
	applied    []*operation
	subscribed map[string]Provider
}

func (a *Agent) newBatch() *operating {
	a.recount()
	return &operating{a: a, conn: a.link.conn, reserved: a.reserved, free: a.free, known: a.link.total, subscribed: a.providers.subscribed}
}

// isOperation reports whether a message from the master belongs into a batch.
func isOperation(msg *linkv1.ToAgent) bool {
	return msg.GetApplyOperation() != nil || msg.GetAcknowledgeOperation() != nil
}

// lookAhead is how many waiting messages operate searches for more operations.
const lookAhead = 1000

// operate handles an operation or an acknowledgement, together with others that are waiting. If each were saved on its own, a tenant could hold
// up everybody by alternating them with launches. Overtaking a launch is safe: the master allows no operation on the resources of a task
// until the agent has reported its end.
func (a *Agent) operate(first *linkv1.ToAgent) {
	var batch []*linkv1.ToAgent
	var skipped []heldMessage
	operations := 0
	take := func(msg *linkv1.ToAgent) {
		if batch = append(batch, msg); msg.GetApplyOperation() != nil {
			operations++
		}
	}
	take(first)
	held, n := a.link.held, 0
	for ; n < min(len(held), lookAhead) && operations < maxOperations; n++ {
		if isOperation(held[n].msg) {
			take(held[n].msg)
		} else {
			skipped = append(skipped, held[n])
		}
	}
	a.link.held = held[n-len(skipped):]
	copy(a.link.held, skipped)
	clear(held[:n-len(skipped)])
	a.providers.due = true
	b := a.newBatch()
	loop.Each(a.budget, batch, b.add)
	a.budget.Then(b.save)
}

func (b *operating) add(msg *linkv1.ToAgent) {
	if m := msg.GetApplyOperation(); m != nil {
		const copies, decoded = 2, 32 // about how many bytes an operation allocates for each byte of these
		b.a.budget.Weigh(copies*(b.known.Size()+b.free.Size()+b.reserved.Size()) + decoded*len(m.GetOperation().GetInfo()))
		b.apply(m)
	} else {
		b.acknowledge(msg.GetAcknowledgeOperation())
	}
}

func (b *operating) save() {
	a := b.a
	change := SaveOperations{Volumes: b.volumes}
	for _, key := range sortedKeys(a.unsaved) {
		change.Changes = append(change.Changes, record.Op{Key: key, Value: a.unsaved[key]})
	}
	change.Changes = append(change.Changes, b.changes...)
	if !b.reserved.Equal(a.reserved) {
		change.Reserved = record.Reserved{Resources: encode(&mesos.Offer_Operation_Reserve{
			Resources: wire.ToMesos(b.reserved, wire.Format{RefinedReservations: true}),
		})}.Encode()
	}
	if change.Reserved == nil && len(change.Changes)+len(change.Volumes) == 0 {
		b.done()
		return
	}
	a.operating = true
	a.sync(change, func(e Synced) {
		a.operating = false
		if e.Full {
			b.continueUnsaved(e.ID)
		} else {
			a.unsaved = nil
		}
		b.done()
		a.obey()
	})
	a.deletions.add(a.syncs.pending, b.changed)
}

// apply carries out an operation.
func (b *operating) apply(m *linkv1.ApplyOperation) {
	op := m.GetOperation()
	info, err := decode[mesos.Offer_Operation]("operation", "", op.GetInfo())
	if err != nil {
		b.a.log(slog.LevelError, "invalid operation from the master", slog.Any("error", err))
		return
	}
	o := &operation{named: info.GetId() != nil, Operation: record.Operation{
		UUID: op.GetUuid(), Framework: op.GetFrameworkId(), Principal: op.GetPrincipal(), Info: op.GetInfo(),
	}}
	state, message := b.convert(o, info, m.GetTotalNumber())
	o.State, o.Message = uint64(state), message //nolint:gosec // states are small numbers
	b.applied = append(b.applied, o)
	b.note(o)
}

// note adds an operation's new state to the batch.
func (b *operating) note(o *operation) {
	b.setStatus(o)
	if o.named || o.waits() {
		b.changes = append(b.changes, record.Op{Key: o.key(), Value: o.Encode()})
	}
	b.changed = append(b.changed, o)
}

// setStatus sets an operation's final status, with a UUID if its framework has to acknowledge it.
func (b *operating) setStatus(o *operation) {
	if o.named && !o.waits() {
		uuid := b.a.randomUUID()
		o.Status = uuid[:]
	}
}

// convert changes the resources, and returns how the operation ended.
func (b *operating) convert(o *operation, info *mesos.Offer_Operation, number uint64) (mesos.OperationState, string) {
	c, err := conversion.Of(info)
	if err != nil {
		b.disagrees = true
		return mesos.OperationState_OPERATION_ERROR, err.Error()
	}
	if number != b.a.link.totals {
		return mesos.OperationState_OPERATION_DROPPED, "The agent's resources have changed in the meantime"
	}
	c = c.Unallocate()
	o.conversion = c
	free, err := c.Apply(b.free)
	known, err2 := c.Apply(b.known)
	reserved, err3 := b.reserved.Minus(conversion.Kept(c.From)).Add(conversion.Kept(c.To))
	if err != nil || err2 != nil || err3 != nil || !c.From.Shared().Intersect(b.a.used).IsEmpty() {
		b.disagrees = true
		return mesos.OperationState_OPERATION_DROPPED, fmt.Sprintf("The agent does not have %s free", c.From)
	}
	state := mesos.OperationState_OPERATION_FINISHED
	if c.Provider() == "" {
		err = b.changeFolders(o, info.GetType())
	} else { // the provider remembers its reservations
		state, reserved, err = mesos.OperationState_OPERATION_PENDING, b.reserved, b.forward(o, info)
	}
	if err != nil {
		b.disagrees = true
		return mesos.OperationState_OPERATION_FAILED, err.Error()
	}
	b.free, b.known, b.reserved = free, known, reserved
	return state, ""
}

// changeFolders notes the folders that an operation creates, grows or deletes.
func (b *operating) changeFolders(o *operation, kind mesos.Offer_Operation_Type) error {
	c := o.conversion
	folders := func(r resource.Resources, destroyed bool) (all []persistent.Change) {
		for v := range r.PersistentVolumes().All() {
			all = append(all, persistent.Change{Folder: persistent.FolderOf(b.a.cfg.WorkDir, v), Destroyed: destroyed, Creator: v.Disk.Persistence.Principal})
		}
		return all
	}
	switch kind {
	case mesos.Offer_Operation_DESTROY:
		b.volumes = append(b.volumes, folders(c.From, true)...)
		for v := range c.From.All() {
			o.destroyed = append(o.destroyed, v.Disk.Persistence.Principal)
		}
	case mesos.Offer_Operation_GROW_VOLUME:
		for _, f := range folders(c.To, false) {
			f.Grown = true
			b.volumes = append(b.volumes, f)
		}
	case mesos.Offer_Operation_CREATE:
		made := folders(c.To, false)
		for _, lost := range folders(b.reserved.Minus(b.known), false) { // the master doesn't know these
			if slices.ContainsFunc(made, func(c persistent.Change) bool { return c.Folder == lost.Folder }) {
				return fmt.Errorf("%s has the data of a volume that no longer fits the agent's resources", lost.Path)
			}
		}
		b.volumes = append(b.volumes, made...)
	}
	return nil
}

// acknowledge removes an operation. Acknowledgements of others are repeats, and are ignored.
func (b *operating) acknowledge(m *linkv1.AcknowledgeOperation) {
	key := operationKey(m.GetOperationUuid())
	if o := b.a.operations[key]; o != nil && !o.waits() && bytes.Equal(o.Status, m.GetStatusUuid()) {
		b.a.cancelTimer(o.timer())
		b.acknowledged = append(b.acknowledged, key)
		if !o.unsaved {
			b.changes = append(b.changes, record.Op{Key: key})
		}
	}
}

// done uses and reports what has been saved.
func (b *operating) done() {
	a := b.a
	a.reserved = b.reserved
	a.countTotal()
	for _, key := range b.acknowledged {
		a.forgetOperation(key)
	}
	for _, o := range b.changed {
		if len(o.Status) > 0 || o.waits() {
			a.keepOperation(o)
		} else {
			a.forgetOperation(o.key())
		}
	}
	for _, e := range b.tell {
		a.emit(e)
	}
	if a.link.conn != b.conn {
		if a.link.conn != "" {
			a.register() // it has waited for this
		}
		return
	}
	a.link.total, a.link.disagrees = b.known, a.link.disagrees || b.disagrees
	a.sendTotal() // first, so that a new disk counts toward quotas before its source stops counting
	a.reportOperations(b.changed)
}

// sendOperation reports how an operation ended, and schedules a repeat if somebody has to acknowledge it.
func (a *Agent) sendOperation(o *operation) {
	if !a.link.registered {
		return
	}
	a.send(&linkv1.ToMaster{Body: &linkv1.ToMaster_OperationUpdate{OperationUpdate: &linkv1.OperationUpdate{
		OperationUuid: o.UUID, Status: o.status(),
	}}})
	if len(o.Status) > 0 {
		o.backoff = min(max(minResend, 2*o.backoff), maxResend)
		a.setTimer(o.timer(), o.backoff)
	}
}

// resendOperation repeats how an operation ended, because that wasn't acknowledged in time.
func (a *Agent) resendOperation(key string) {
	if o := a.operations[key]; o != nil {
		a.sendOperation(o)
	}
}

// resumeOperations reports all operations again, because the master may have missed it.
func (a *Agent) resumeOperations() {
	loop.Each(a.budget, sortedKeys(a.operations), func(key string) {
		if o := a.operations[key]; o != nil {
			o.backoff = 0
			a.sendOperation(o)
		}
	})
}

// recoverOperations restores what an earlier agent has reserved, and the operations that aren't acknowledged.
func (a *Agent) recoverOperations(rec Recovered) {
	reserved, operations, err := rec.readOperations()
	if err != nil {
		a.counts.recoveryErrors++
		a.onStart = append(a.onStart, func() {
			a.log(slog.LevelError, "could not recover all reservations and operations", slog.Any("error", err))
		})
	}
	a.reserved = reserved
	for _, o := range operations {
		a.keepOperation(o)
		if o.waits() {
			a.recoverWaiting(o)
		}
	}
	a.countTotal()
	if lost := a.reserved.Minus(a.total); !lost.IsEmpty() {
		a.onStart = append(a.onStart, func() {
			a.log(slog.LevelWarn, "some resources are reserved, but the agent no longer has them", slog.String("resources", lost.String()))
		})
	}
}

// readOperations decodes the reservations and operations. It skips those that it can't read, and returns the last error.
func (r Recovered) readOperations() (reserved resource.Resources, operations []*operation, failed error) {
	if r.Reserved != nil {
		value, err := record.ReadReserved(r.Reserved)
		if err == nil {
			var all *mesos.Offer_Operation_Reserve
			if all, err = decode[mesos.Offer_Operation_Reserve]("reservations", "", value.Resources); err == nil {
				reserved, err = wire.FromMesos(all.GetResources())
			}
		}
		if err != nil {
			failed = fmt.Errorf("read reservations: %w", err)
		}
	}
	if r.AgentID == "" {
		return reserved, nil, failed // nobody can acknowledge the operations of an id that was given up
	}
	for _, key := range sortedKeys(r.Operations) {
		o, err := record.ReadOperation(r.Operations[key])
		if err != nil {
			failed = fmt.Errorf("read operation %s: %w", key, err)
			continue
		}
		operations = append(operations, &operation{Operation: o})
	}
	return reserved, operations, failed
}
