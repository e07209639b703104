package conversion

import (
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Provider returns the ID of the resource provider that carries out the conversion. It's empty for the agent itself.
func (c Conversion) Provider() string { return first(c.From).Provider }

// OfProvider returns the resources of one provider, or the agent's own if the ID is empty.
func OfProvider(all resource.Resources, id string) resource.Resources {
	return all.Filter(func(r resource.Resource) bool { return r.Provider == id })
}

// source reads the source of CREATE_DISK or DESTROY_DISK.
func source(m *mesos.Resource) (resource.Resources, error) {
	all, err := read(m)
	if err == nil && first(all).Provider == "" {
		err = refuse("'source' is not managed by a resource provider")
	}
	return all, err
}

func createDisk(op *mesos.Offer_Operation_CreateDisk) (resource.Resources, error) {
	all, err := source(op.GetSource())
	switch r, target := first(all), op.GetTargetType(); {
	case err != nil:
	case r.DiskType() != resource.DiskRaw:
		err = refuse("'source' is not a RAW disk resource")
	case target != mesos.Resource_DiskInfo_Source_MOUNT && target != mesos.Resource_DiskInfo_Source_BLOCK:
		err = refuse("'target_type' is neither MOUNT nor BLOCK")
	case (r.Disk.Source.Profile == "") == (op.GetTargetProfile() == ""):
		err = refuse("'target_profile' must be set if 'source' has no profile, and only then")
	case len(op.GetTargetProfile()) > maxName:
		err = refuse("'target_profile' has more than %d bytes", maxName)
	}
	return all, err
}

func destroyDisk(op *mesos.Offer_Operation_DestroyDisk) (resource.Resources, error) {
	all, err := source(op.GetSource())
	switch r := first(all); {
	case err != nil:
	case r.DiskType() == 0 || r.DiskType() == resource.DiskPath || r.Disk.Source.ID == "":
		err = refuse("'source' is not a MOUNT, BLOCK or RAW disk with an ID")
	case r.IsPersistentVolume():
		err = refuse("The disk holds the persistent volume '%s': destroy that first", r.Disk.Persistence.ID)
	}
	return all, err
}

// ReservedSource returns the reserved space that CREATE_DISK or DESTROY_DISK takes out of the agent's total until it has ended. It still
// counts toward quotas. Otherwise, a role could reserve its whole limit again before the driver has finished.
func (c Conversion) ReservedSource() (space resource.Resources) {
	if !c.To.IsEmpty() {
		return space
	}
	for r := range c.From.Reserved().All() { // there is one at most, so the result is valid
		space, _ = resource.New(resource.Resource{ // without details, so that the sum stays small
			Name: r.Name, Scalar: r.Scalar, Reservations: []resource.Reservation{{Type: resource.Static, Role: r.ReservationRole()}},
		})
	}
	return space
}

// Waits reports whether an operation in this state is still waiting for its agent or resource provider.
func Waits(s mesos.OperationState) bool {
	return s == mesos.OperationState_OPERATION_PENDING || s == mesos.OperationState_OPERATION_UNREACHABLE
}
