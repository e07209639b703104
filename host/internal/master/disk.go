package master

import (
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// isDisk reports whether a resource is a disk that CREATE_DISK has made.
func isDisk(r *resource.Resource) bool { return r.Provider != "" && r.DiskType() != resource.DiskRaw }

// diskRoom estimates the size of the disk that a CREATE_DISK makes. Only the driver knows the disk's ID and metadata.
func (o *Operation) diskRoom() int { return len(o.Encoded) + 1<<10 }

// checkDiskRoom returns an error if an agent has no room for the result of a CREATE_DISK. The disks of all its providers share maxReserved
// with the reservations and volumes. A disk doesn't name its creator, so it counts toward its role, which can have three quarters of the
// room that others leave.
func (m *Master) checkDiskRoom(a *Agent, principal string, o *Operation, c conversion.Conversion) error {
	if o.Type != mesos.Offer_Operation_CREATE_DISK {
		return nil
	}
	var role string
	for source := range c.From.All() { // there is one
		role = source.ReservationRole()
	}
	own, most := m.shareOfRoom(a.ID, principal, a.reported, func(r *resource.Resource) bool { return r.ReservationRole() == role })
	if own+o.diskRoom() > most {
		return mesosErrorf("Agent %s has no room for more disks of role '%s': their descriptions, with those of its reservations and volumes, "+
			"may take %d bytes. Disks take more while they are being created", a.ID, role, most)
	}
	return nil
}

// holdsSource reports whether reserved space counts toward quotas only through this operation. If so, the master must keep the operation,
// even if no framework is waiting for it.
func (o *Operation) holdsSource() bool { return !o.source.IsEmpty() && conversion.Waits(o.State) }

// countSource adds the source of an operation that waits, or subtracts it if n is -1.
func (t *tables) countSource(o *Operation, n int) {
	if !o.holdsSource() {
		return
	}
	if n > 0 {
		t.converting[o.Agent] = addOrKeep(t.converting[o.Agent], o.source)
	} else if t.converting[o.Agent] = t.converting[o.Agent].Minus(o.source); t.converting[o.Agent].IsEmpty() {
		delete(t.converting, o.Agent)
	}
}

// updateConverting tells the allocator if the sources of an agent's waiting operations have changed.
func (m *Master) updateConverting(agent string) {
	if a := m.agents.tree.get(agent); a == nil || a.converting.Equal(m.converting[agent]) {
		return
	}
	a := m.editAgent(agent)
	if a.converting = m.converting[agent]; !a.joining {
		m.updateAllocator(allocator.AgentChanged{Agent: a.forAllocator(m.region)})
	}
}
