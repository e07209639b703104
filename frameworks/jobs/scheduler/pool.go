package scheduler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

const reservationLabel = "mezzo_jobs_instance"

var format = wire.Format{RefinedReservations: true, AllocationInfo: true}

// reservationOf returns the ID of the reservation that a resource belongs to, or "".
func reservationOf(x resource.Resource) string {
	if x.IsDynamicallyReserved() {
		for _, l := range x.Reservations[len(x.Reservations)-1].Labels {
			if l.Key == reservationLabel {
				return l.Value
			}
		}
	}
	return ""
}

// usable filters a list of resources down to those that jobs can use. It doesn't filter by role.
func usable(all []*mesos.Resource) resource.Resources {
	for _, m := range all {
		if len(m.GetReservations()) > 0 { // the agent list has reservations in two formats, and FromMesos rejects that mix
			m.Role, m.Reservation = nil, nil //nolint:staticcheck // clears the deprecated format
		}
	}
	r, _ := wire.FromMesos(all) // the master has validated the resources
	return r.Filter(func(x resource.Resource) bool {
		return (x.Disk == nil || reservationOf(x) != "") && x.Provider == ""
	})
}

// inPool returns the resources in r that belong to pool p. The caller must have filtered r with the usable function.
func (t *Team) inPool(r resource.Resources, p fleet.Pool) resource.Resources {
	if p.Reservation != "" {
		return r.Filter(func(x resource.Resource) bool {
			return reservationOf(x) == p.Reservation && x.ReservationRole() == p.Role
		})
	}
	role, revocable := cmp.Or(p.Role, t.FrameworkRole()), strings.Fields(p.Revocable)
	return r.AllocatableTo(role).Filter(func(x resource.Resource) bool {
		return (x.Role == "" || x.Role == role) && reservationOf(x) == "" && x.Revocable == slices.Contains(revocable, x.Name) &&
			(!p.Reserved || x.ReservationRole() == role) && (!p.Unreserved || len(x.Reservations) == 0)
	})
}

// stock returns the total and free resources of the given pools, and of each reservation made for an instance. It's nil if there are none.
func (t *Team) stock(total, free resource.Resources, pools []fleet.Pool) (all map[fleet.Pool]fleet.Stock) {
	pools = slices.Clip(pools)
	for x := range total.DynamicallyReserved().All() {
		if id := reservationOf(x); id != "" {
			pools = append(pools, fleet.Pool{Role: x.ReservationRole(), Reservation: id})
		}
	}
	if len(pools) > 0 {
		all = map[fleet.Pool]fleet.Stock{}
	}
	for _, p := range pools {
		if _, done := all[p]; !done {
			all[p] = fleet.Stock{Total: fleet.NewRoom(t.inPool(total, p)), Free: fleet.NewRoom(t.inPool(free, p))}
		}
	}
	return all
}

// take returns the resources that a launch uses, the operations that must run first, and the rest of the offer. An instance with
// persistent volumes runs in its own reservation, so the operations resize that reservation to fit. Ports are never reserved.
func (t *Team) take(offered resource.Resources, l placement.Launch) (used resource.Resources, ops []*mesos.Offer_Operation, left resource.Resources) {
	id, pool := l.Instance.Reservation, t.inPool(offered, l.Pool)
	if id == "" {
		used = pick(pool, l, 0)
		return used, nil, offered.Minus(used)
	}
	own := t.inPool(offered, fleet.Pool{Role: l.Version.Spec.ReserveIn, Reservation: id})
	volumes, spec := own.PersistentVolumes(), &l.Version.Spec
	own, space := own.Minus(volumes), 0.0
	if volumes.IsEmpty() {
		space = spec.Task.PersistentSize()
	}
	pool, _ = pool.Add(own) // can't fail: both are parts of one offer
	picked := pick(pool, l, space)
	fresh := picked.Unreserved().Filter(func(x resource.Resource) bool { return x.Kind == resource.KindScalar })
	reserved, _ := fresh.PushReservation(resource.Reservation{ // can't fail: the role is valid
		Type: resource.Dynamic, Role: spec.ReserveIn, Principal: t.Principal, HasPrincipal: t.Principal != "",
		Labels: []resource.Label{{Key: reservationLabel, Value: id, HasValue: true}},
	})
	ops, left = giveUp(own.Minus(picked)), offered.Minus(picked).Minus(own).Minus(volumes)
	if !reserved.IsEmpty() {
		ops = append(ops, &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_RESERVE.Enum(), Reserve: &mesos.Offer_Operation_Reserve{Resources: wire.ToMesos(reserved, format)},
		})
	}
	used, _ = picked.Minus(fresh).Add(reserved)
	if volumes.IsEmpty() {
		volumes, used = t.carve(used, spec.Task.Persistent, id)
		ops = append(ops, &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_CREATE.Enum(), Create: &mesos.Offer_Operation_Create{Volumes: wire.ToMesos(volumes, format)},
		})
	}
	used, _ = used.Add(volumes)
	return used, ops, left
}

// carve creates the wanted persistent volumes from a new reservation's disk space, and also returns the remaining resources.
func (t *Team) carve(reserved resource.Resources, wanted []job.Persistent, id string) (volumes, rest resource.Resources) {
	var parts []resource.Resource
	rest = reserved
	for x := range reserved.Filter(func(x resource.Resource) bool { return x.Name == "disk" }).All() {
		for _, v := range wanted {
			x.Scalar, _ = resource.ParseScalar(float64(v.Size)) // can't fail: the job's volume sizes have been validated
			x.Disk = nil
			space, _ := resource.New(x)
			x.Disk = &resource.Disk{
				Persistence: &resource.Persistence{ID: v.ID(id), Principal: t.Principal, HasPrincipal: t.Principal != ""},
				Volume:      &resource.Volume{ContainerPath: v.Path},
			}
			parts, rest = append(parts, x), rest.Minus(space)
		}
	}
	volumes, _ = resource.New(parts...)
	return volumes, rest
}

// giveUp returns the operations that release reserved resources: first destroy any persistent volumes, and then unreserve everything.
func giveUp(reserved resource.Resources) (ops []*mesos.Offer_Operation) {
	if volumes := reserved.PersistentVolumes(); !volumes.IsEmpty() {
		ops = append(ops, &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_DESTROY.Enum(), Destroy: &mesos.Offer_Operation_Destroy{Volumes: wire.ToMesos(volumes, format)},
		})
	}
	var parts []resource.Resource
	for x := range reserved.All() {
		x.Disk = nil
		parts = append(parts, x)
	}
	if plain, _ := resource.New(parts...); !plain.IsEmpty() { // can't fail: the parts come from valid resources
		ops = append(ops, &mesos.Offer_Operation{
			Type: mesos.Offer_Operation_UNRESERVE.Enum(), Unreserve: &mesos.Offer_Operation_Unreserve{Resources: wire.ToMesos(plain, format)},
		})
	}
	return ops
}
