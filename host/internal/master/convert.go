package master

import (
	"errors"
	"iter"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// convert is an operation that changes resources, such as RESERVE. Later operations of the same ACCEPT can use the result.
type convert struct {
	op *mesos.Offer_Operation
	c  conversion.Conversion
	// Others may have been offered a shared volume that is to be destroyed. Each extra step that it takes to rescind those offers counts as a part.
	at     entry
	pauses int
}

func (o *convert) parts() int                  { return 1 + o.pauses }
func (o *convert) refuse(x *acceptance, _ int) { x.refuseOperation(o.op) }
func (o *convert) apply(x *acceptance, part int) {
	var err error
	if part == 0 {
		o.c, err = x.checkConversion(o.op)
		o.at.group = x.agent.ID
	}
	if err == nil && o.rescind(x) {
		err = x.convert(o.op, o.c)
	}
	if err != nil {
		x.m.failOperation(x.f, o.op, x.agent.ID, truncate(err.Error()), &x.failed)
	}
}

// rescind takes back the offers with a shared volume that the operation destroys. It reports whether it's done.
func (o *convert) rescind(x *acceptance) (done bool) {
	shared := o.c.From.Shared().Unallocate()
	if shared.IsEmpty() {
		return true
	}
	for resumed := o.pauses > 0; resumed || !x.m.budget.Full(); resumed = false { // resuming may have used up the budget
		next := x.m.offersOn.next(&o.at)
		if next == nil {
			return true
		}
		x.m.takeBackFor(shared, next)
	}
	o.pauses++
	return false
}

// checkConversion returns what an operation does with the offers, or what is wrong with it.
func (x *acceptance) checkConversion(op *mesos.Offer_Operation) (c conversion.Conversion, err error) {
	if denied := x.denial(); denied != "" {
		return c, errors.New(denied)
	}
	if err := x.m.checkOperationID(x.f, op); err != nil {
		return c, err
	}
	x.m.weighOperation(x.agent, op)
	if c, err = conversion.Of(op); err != nil {
		return c, err
	}
	for _, role := range append(c.From.AllocationRoles(), c.To.AllocationRoles()...) {
		if role != "" && role != x.role {
			return c, mesosErrorf("Resources must be allocated to the role '%s' of the offer, not to '%s'", x.role, role)
		}
	}
	c = conversion.Conversion{From: c.From.Allocate(x.role), To: c.To.Allocate(x.role)}
	switch {
	case op.GetType() == mesos.Offer_Operation_RESERVE:
		err = x.checkReservation(op, c.To)
	case !c.To.Shared().IsEmpty() && !x.f.forAllocator().Capabilities.SharedResources:
		err = mesosErrorf("A shared volume can only be created by a framework with the capability SHARED_RESOURCES")
	case op.GetType() == mesos.Offer_Operation_CREATE:
		err = checkCreator(x.f.Principal, c.To)
	}
	if err == nil {
		_, err = c.Apply(x.left)
	}
	if err != nil {
		return c, err
	}
	if !x.fitsOrdinary(c.From) {
		return c, mesosErrorf("Borrowed resources can only be used by tasks, not by a %s operation", op.GetType())
	}
	return c, x.agent.checkVolumes(c.Unallocate())
}

func (x *acceptance) convert(op *mesos.Offer_Operation, c conversion.Conversion) error {
	if shared := c.From.Shared(); !shared.IsEmpty() {
		others := x.left.Minus(shared)
		for overlap(shared.Unallocate(), others) { // each of several offers had a copy
			others = others.Minus(shared)
		}
		if copies := x.left.Minus(shared).Minus(others); !copies.IsEmpty() {
			x.giveBack(copies)
		}
		if overlap(shared.Unallocate(), addOrKeep(x.agent.held(shared)).Minus(shared)) {
			return mesosErrorf("The shared volume has been offered again in the meantime")
		}
	}
	if op.GetType() == mesos.Offer_Operation_RESERVE {
		if err := x.checkCaps(false, c.From); err != nil {
			return err
		}
	}
	if err := x.m.operate(x.agent, x.f, x.f.Principal, op, c); err != nil {
		return err
	}
	x.left = replace(x.left, c)
	if op.GetType() == mesos.Offer_Operation_GROW_VOLUME || op.GetType() == mesos.Offer_Operation_SHRINK_VOLUME {
		x.giveBack(c.To) // as in Mesos, the result comes with a later offer
	}
	return nil
}

// giveBack frees a part of what is left of the offers, without a filter.
func (x *acceptance) giveBack(r resource.Resources) {
	x.left = subtract(x.left, r)
	x.agent.unoffer(x.f.ID, r)
	x.m.updateAllocator(allocator.Recovered{Framework: x.f.ID, Agent: x.agent.ID, Resources: r, Offered: x.m.offeredFor(x.since)})
}

// checkReservation checks what only frameworks must observe.
func (x *acceptance) checkReservation(op *mesos.Offer_Operation, reserved resource.Resources) error {
	if len(op.GetReserve().GetSource()) > 0 {
		return mesosErrorf("Only operators can change the reservations of 'source'")
	}
	if err := checkReserver(x.f.Principal, reserved.All()); err != nil {
		return err
	}
	for r := range reserved.All() {
		if role := r.ReservationRole(); role != x.role {
			return mesosErrorf("A reserve operation was attempted for a resource with role '%s', but the resource was allocated to role '%s'",
				role, x.role)
		}
		if len(r.Reservations) > 1 && !x.f.Capabilities.RefinedReservations() {
			return mesosErrorf("A reservation can only be refined by a framework with the capability RESERVATION_REFINEMENT")
		}
	}
	return nil
}

// checkReserver checks that nobody makes a reservation in somebody else's name. The principal is empty if it isn't known.
func checkReserver(principal string, reserved iter.Seq[resource.Resource]) error {
	if principal == "" {
		return nil
	}
	for r := range reserved {
		switch last := r.Reservations[len(r.Reservations)-1]; {
		case !last.HasPrincipal:
			return mesosErrorf("A reserve operation was attempted by principal '%s', but there is a reserved resource in the request with no principal set",
				principal)
		case last.Principal != principal:
			return mesosErrorf("A reserve operation was attempted by authenticated principal '%s', which does not match a reserved resource in the request with principal '%s'",
				principal, last.Principal)
		}
	}
	return nil
}

// maxOperations limits how many operations a framework can have whose end it hasn't acknowledged. Agents store them, and
// repeat how each ended.
const maxOperations = 10_000

// maxPending limits how many operations of one principal can wait for an agent. The agent saves each before it handles
// later messages, also those of others.
const maxPending = 400

// maxPendingBytes limits the total size of those operations, because one of them can create or destroy hundreds of volumes.
const maxPendingBytes = 256 << 10

// maxKeptBytes limits the memory for a principal's operations on one agent, including those that only wait for an acknowledgement. The
// agent keeps them in memory and on disk. When it reconnects, it reports them all at once, and the master needs several times their size.
const maxKeptBytes = 16 << 20

// checkQueue returns an error if an operation's agent already has too many others of its principal.
func (m *Master) checkQueue(o *Operation) error {
	if n := m.operationsPending.size(o.queue()); n >= maxPending || m.pendingBytes[o.queue()] >= maxPendingBytes {
		return mesosErrorf("%d operations are already waiting for agent %s: try again when they have ended", n, o.Agent)
	}
	if o.ID != "" && m.keptBytes[o.queue()] >= maxKeptBytes {
		return mesosErrorf("The operations of principal '%s' on agent %s take %d bytes: acknowledge their statuses", o.principal, o.Agent, m.keptBytes[o.queue()])
	}
	return nil
}

// checkOperationID checks the id that a framework has given to an operation, if any.
func (m *Master) checkOperationID(f *Framework, op *mesos.Offer_Operation) error {
	if op.GetId() == nil {
		return nil
	}
	id := op.GetId().GetValue()
	if err := validateID(id); err != nil {
		return mesosErrorf("Invalid operation ID: %w", err)
	}
	if m.operationsOf.find(f.ID, id) != nil {
		return mesosErrorf("Operation ID '%s' is already in use", id)
	}
	if m.operationsOf.size(f.ID) >= maxOperations {
		return mesosErrorf("The framework has %d operations whose status it has not acknowledged", maxOperations)
	}
	return nil
}

// maxReserved limits the size of an agent's dynamic reservations, volumes and created disks, in bytes. The agent's offers contain them, and
// each operation takes longer the more there are. A principal can have three quarters of the room that others leave.
const maxReserved = 64 << 10

// checkRoomFor returns an error if the agent has no room for the result of a conversion. The conversion's resources must be
// unallocated. principal may be empty. Disks in the same roles as the result count toward the principal, so that a tenant doesn't get one share for
// disks and another for volumes.
func (m *Master) checkRoomFor(a *Agent, principal string, c conversion.Conversion) error {
	rest, err := a.Total.Sub(c.From)
	if err != nil {
		return err
	}
	// An agent can claim to have a port both with and without a reservation. The books can't count one twice.
	named := c.To.Filter(func(r resource.Resource) bool { return r.Kind != resource.KindScalar }).Minus(c.From)
	if used, offered := a.held(named); !named.IsEmpty() && (overlap(named, rest) || overlap(named, used) || overlap(named, offered)) {
		return mesosErrorf("Agent %s already has a part of %s", a.ID, named)
	}
	total, err := c.Apply(a.reported)
	if err != nil {
		return err
	}
	before, after := conversion.Kept(a.reported).Size(), conversion.Kept(total).Size()
	if after > max(before, maxReserved) || total.Size() > max(a.reported.Size(), maxTotal) {
		return mesosErrorf("Agent %s has no room for more reservations: their descriptions, with those of volumes, may take %d bytes", a.ID, maxReserved)
	}
	if principal == "" || after <= before {
		return nil
	}
	roles := map[string]bool{}
	for r := range c.To.All() {
		roles[r.ReservationRole()] = true
	}
	own, most := m.shareOfRoom(a.ID, principal, total, func(r *resource.Resource) bool {
		return isDisk(r) && roles[r.ReservationRole()] || (r.IsDynamicallyReserved() || r.IsPersistentVolume()) && madeBy(r) == principal
	})
	if own > most {
		return mesosErrorf("Agent %s has no room for more reservations of principal '%s': their descriptions, with those of its volumes and disks, "+
			"may take %d bytes", a.ID, principal, most)
	}
	return nil
}

// shareOfRoom returns how many bytes of maxReserved a tenant uses in an agent's total, and how many it may use. The disks that the principal
// is creating count as the tenant's.
func (m *Master) shareOfRoom(agent, principal string, total resource.Resources, isOwn func(*resource.Resource) bool) (own, most int) {
	own = m.makingDisks[queueOf(agent, principal)]
	others := m.makingDisks[agent] - own
	for r := range total.All() {
		switch {
		case !isDisk(&r) && !r.IsDynamicallyReserved() && !r.IsPersistentVolume():
		case isOwn(&r):
			own += r.Size()
		default:
			others += r.Size()
		}
	}
	return own, max(0, maxReserved-others) / 4 * 3
}

// madeBy returns the principal who has made a volume or a dynamic reservation.
func madeBy(r *resource.Resource) string {
	if r.IsPersistentVolume() {
		return r.Disk.Persistence.Principal
	}
	return r.Reservations[len(r.Reservations)-1].Principal
}
