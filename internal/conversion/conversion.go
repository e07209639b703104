// Package conversion says what offer operations such as RESERVE do to resources. The master and the agents use the same
// rules, so they always agree about what an agent has.
//
// It imports only the wire types and sdk/resource.
package conversion

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Conversion replaces resources with others of the same quantities. To is empty for CREATE_DISK and DESTROY_DISK: only the
// resource provider knows their results.
type Conversion struct{ From, To resource.Resources }

// MaxParts limits the resources of an operation or a task, since the master's loop reads them. An agent has no room for
// reservations with more parts.
const MaxParts = 10_000

// Parts estimates how long it takes to read resources: it counts ranges, items, reservations, labels and every 64 bytes as
// one, and what else a resource has as eight. It stops counting soon after MaxParts.
func Parts(resources []*mesos.Resource) int {
	parts := 0
	for _, r := range resources {
		if parts > MaxParts {
			break
		}
		parts += 8 + len(r.GetRanges().GetRange()) + len(r.GetSet().GetItem()) + len(r.GetReservations())
		parts += labelParts(r.GetReservation().GetLabels()) + labelParts(r.GetDisk().GetSource().GetMetadata())
		for _, v := range r.GetReservations() {
			parts += labelParts(v.GetLabels())
		}
		if parts <= MaxParts {
			parts += proto.Size(r) / 64
		}
	}
	return parts
}

// labelParts returns how many parts a list of labels counts as. Long lists count extra, because comparing two resources sorts their labels
// every time.
func labelParts(labels *mesos.Labels) int {
	const few, each = 16, 10
	n := len(labels.GetLabels())
	return min(n, few) + each*max(0, n-few)
}

// OperationParts is Parts for all resources of an operation.
func OperationParts(op *mesos.Offer_Operation) int {
	parts := Parts(op.GetReserve().GetResources()) + Parts(op.GetReserve().GetSource()) + Parts(op.GetUnreserve().GetResources()) +
		Parts(op.GetCreate().GetVolumes()) + Parts(op.GetDestroy().GetVolumes())
	return parts + Parts(slices.DeleteFunc([]*mesos.Resource{
		op.GetGrowVolume().GetVolume(), op.GetGrowVolume().GetAddition(), op.GetShrinkVolume().GetVolume(),
		op.GetCreateDisk().GetSource(), op.GetDestroyDisk().GetSource(),
	}, func(r *mesos.Resource) bool { return r == nil }))
}

// Of returns what an operation does. Errors use Mesos's texts. The resources are allocated as in the operation.
func Of(op *mesos.Offer_Operation) (c Conversion, err error) {
	if OperationParts(op) > MaxParts {
		return c, refuse("The operation has too many resources, ranges or labels: use several operations")
	}
	switch op.GetType() {
	case mesos.Offer_Operation_RESERVE:
		c, err = reserve(op.GetReserve())
	case mesos.Offer_Operation_UNRESERVE:
		c, err = unreserve(op.GetUnreserve())
	case mesos.Offer_Operation_CREATE:
		c, err = create(op.GetCreate())
	case mesos.Offer_Operation_DESTROY:
		c.From, c.To, err = volumes(op.GetDestroy().GetVolumes()...)
	case mesos.Offer_Operation_GROW_VOLUME:
		c, err = grow(op.GetGrowVolume())
	case mesos.Offer_Operation_SHRINK_VOLUME:
		c, err = shrink(op.GetShrinkVolume())
	case mesos.Offer_Operation_CREATE_DISK:
		c.From, err = createDisk(op.GetCreateDisk())
	case mesos.Offer_Operation_DESTROY_DISK:
		c.From, err = destroyDisk(op.GetDestroyDisk())
	default:
		err = refuse("Unknown operation")
	}
	if err == nil && op.GetType() == mesos.Offer_Operation_RESERVE && !c.From.Unallocate().Cardinalities().Equal(c.To.Unallocate().Cardinalities()) {
		err = refuse("The same port or item cannot have two reservations")
	}
	if err == nil && !OfProvider(c.From, c.Provider()).Equal(c.From) {
		err = refuse("The resources have multiple resource providers")
	}
	return c, err
}

// refuse returns an error for clients. Like Mesos's, they begin with a capital letter.
func refuse(format string, args ...any) error { return fmt.Errorf(format, args...) }

// read converts and checks the resources of an operation.
func read(in ...*mesos.Resource) (resource.Resources, error) {
	all, err := wire.FromMesos(in)
	if err == nil && all.IsEmpty() {
		err = errors.New("there are none")
	}
	if err = cmp.Or(err, checkVolumes(all)); err != nil {
		return all, refuse("Invalid resources: %w", err)
	}
	return all, nil
}

func first(all resource.Resources) resource.Resource {
	for r := range all.All() {
		return r
	}
	return resource.Resource{}
}

// Normalize returns the operation that c is from, with c's resources in refined format and without what other operations need.
func (c Conversion) Normalize(op *mesos.Offer_Operation) *mesos.Offer_Operation {
	list := func(r resource.Resources) []*mesos.Resource {
		return wire.ToMesos(r, wire.Format{RefinedReservations: true, AllocationInfo: true})
	}
	out := &mesos.Offer_Operation{Type: op.Type, Id: op.GetId()}
	switch op.GetType() {
	case mesos.Offer_Operation_RESERVE:
		out.Reserve = &mesos.Offer_Operation_Reserve{Resources: list(c.To)}
		if len(op.GetReserve().GetSource()) > 0 {
			out.Reserve.Source = list(c.From)
		}
	case mesos.Offer_Operation_UNRESERVE:
		out.Unreserve = &mesos.Offer_Operation_Unreserve{Resources: list(c.From)}
	case mesos.Offer_Operation_CREATE:
		out.Create = &mesos.Offer_Operation_Create{Volumes: list(c.To)}
	case mesos.Offer_Operation_DESTROY:
		out.Destroy = &mesos.Offer_Operation_Destroy{Volumes: list(c.From)}
	case mesos.Offer_Operation_GROW_VOLUME:
		v := c.From.PersistentVolumes()
		out.GrowVolume = &mesos.Offer_Operation_GrowVolume{Volume: list(v)[0], Addition: list(c.From.Minus(v))[0]}
	case mesos.Offer_Operation_SHRINK_VOLUME:
		out.ShrinkVolume = &mesos.Offer_Operation_ShrinkVolume{Volume: list(c.From)[0], Subtract: &mesos.Value_Scalar{Value: op.GetShrinkVolume().GetSubtract().Value}}
	case mesos.Offer_Operation_CREATE_DISK:
		d := op.GetCreateDisk()
		out.CreateDisk = &mesos.Offer_Operation_CreateDisk{Source: list(c.From)[0], TargetType: d.TargetType, TargetProfile: d.TargetProfile}
	case mesos.Offer_Operation_DESTROY_DISK:
		out.DestroyDisk = &mesos.Offer_Operation_DestroyDisk{Source: list(c.From)[0]}
	}
	return out
}

// Unallocate returns the conversion for resources without an allocation role.
func (c Conversion) Unallocate() Conversion {
	return Conversion{From: c.From.Unallocate(), To: c.To.Unallocate()}
}

// Apply returns all with From replaced by To. The error is resource.ErrNotContained if all doesn't contain From.
func (c Conversion) Apply(all resource.Resources) (resource.Resources, error) {
	rest, err := all.Sub(c.From)
	if err != nil {
		return all, err
	}
	return rest.Add(c.To)
}

// Kept returns the resources that operations have made, and that an agent must remember: dynamic reservations and volumes.
func Kept(all resource.Resources) resource.Resources {
	return all.Filter(func(r resource.Resource) bool { return r.IsDynamicallyReserved() || r.IsPersistentVolume() })
}

// Restore returns the resources of a machine with its reservations and volumes. If some of the machine's resources are gone,
// for example because a GPU has failed, so are their reservations.
func Restore(machine, reserved resource.Resources) resource.Resources {
	all, err := undone(reserved)
	if err == nil {
		if total, err := (Conversion{From: all, To: reserved}).Apply(machine); err == nil {
			return total
		}
	}
	total := machine
	withData := reserved.PersistentVolumes() // they come first
	for _, r := range slices.AppendSeq(slices.Collect(withData.All()), reserved.Minus(withData).All()) {
		total = restoreOne(total, r)
	}
	return total
}

// restoreOne reserves as much of a resource as there is. A volume needs all of its space.
func restoreOne(total resource.Resources, r resource.Resource) resource.Resources {
	want, err := resource.New(withoutDynamic(r))
	if err != nil {
		return total
	}
	left := total.Minus(want)
	found, err := total.Sub(left)
	if err != nil || r.IsWhole() && !found.Equal(want) {
		return total
	}
	var parts []resource.Resource
	for part := range found.All() {
		part.Reservations, part.Disk, part.Shared = r.Reservations, r.Disk, r.Shared
		parts = append(parts, part)
	}
	to, err := resource.New(parts...)
	if err != nil {
		return total
	}
	if sum, err := left.Add(to); err == nil {
		return sum
	}
	return total
}

// undone returns resources without their dynamic reservations and volumes.
func undone(reserved resource.Resources) (resource.Resources, error) {
	plain := make([]resource.Resource, 0, reserved.Len())
	for r := range reserved.All() {
		plain = append(plain, withoutDynamic(r))
	}
	return resource.New(plain...)
}

// withoutDynamic removes the volume and the dynamic reservations of a resource. Those come after the static one, if there is any.
func withoutDynamic(r resource.Resource) resource.Resource {
	if len(r.Reservations) > 0 && r.Reservations[0].Type == resource.Static {
		r.Reservations = r.Reservations[:1]
	} else {
		r.Reservations = nil
	}
	return Space(r)
}
