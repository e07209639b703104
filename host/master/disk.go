package master

import (
	"github.com/mezzo-cluster/mezzo/host/conversion"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// diskRoom estimates the size of the disk that a CREATE_DISK makes. Only the driver knows the disk's ID and metadata.
func (o *Operation) diskRoom() int { return len(o.Encoded) + 1<<10 }

// checkDiskRoom returns an error if an agent has no room for the result of a CREATE_DISK. The disks of all its providers share maxReserved
// with the reservations and volumes. A disk doesn't name its creator, so it counts toward its role, which can have three quarters of the
// room that others leave.
func (m *Master) checkDiskRoom(a *Agent, o *Operation, c conversion.Conversion) error {
	if o.Type != mesos.Offer_Operation_CREATE_DISK {
		return nil
	}
	var role string
	for source := range c.From.All() { // there is one
		role = source.ReservationRole()
	}
	own, others := m.makingDisks[o.queue()]+o.diskRoom(), m.makingDisks[a.ID]-m.makingDisks[o.queue()]
	for r := range a.reported.All() {
		isDisk := r.Provider != "" && r.DiskType() != resource.DiskRaw
		switch {
		case !isDisk && !r.IsDynamicallyReserved() && !r.IsPersistentVolume():
		case r.ReservationRole() == role:
			own += r.Size()
		default:
			others += r.Size()
		}
	}
	if most := max(0, maxReserved-others) / 4 * 3; own > most {
		return mesosErrorf("Agent %s has no room for more disks of role '%s': their descriptions, with those of its reservations and volumes, "+
			"may take %d bytes. Disks take more while they are being created", a.ID, role, most)
	}
	return nil
}
