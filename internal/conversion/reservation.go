package conversion

import (
	"cmp"
	"slices"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func unreserve(op *mesos.Offer_Operation_Unreserve) (Conversion, error) {
	from, err := dynamic(op.GetResources())
	if err != nil {
		return Conversion{}, err
	}
	if v := from.PersistentVolumes(); !v.IsEmpty() {
		return Conversion{}, refuse("A dynamically reserved persistent volume %s cannot be unreserved directly. "+
			"Please destroy the persistent volume first then unreserve the resource", v)
	}
	to, err := from.PopReservation()
	return Conversion{From: from, To: to}, err
}

func reserve(op *mesos.Offer_Operation_Reserve) (Conversion, error) {
	to, err := dynamic(op.GetResources())
	if err != nil {
		return Conversion{}, err
	}
	for r := range to.All() {
		if r.IsPersistentVolume() {
			return Conversion{}, refuse("A persistent volume %s must already be reserved", r)
		}
	}
	if len(op.GetSource()) == 0 {
		from, err := to.PopReservation()
		return Conversion{From: from, To: to}, err
	}
	from, err := wire.FromMesos(op.GetSource())
	switch err := cmp.Or(err, checkVolumes(from)); {
	case err != nil:
		return Conversion{}, refuse("Invalid source: %w", err)
	case from.Unallocate().Equal(to.Unallocate()):
		return Conversion{}, refuse("The source already has these reservations")
	case !from.Flatten().Equal(to.Flatten()):
		return Conversion{}, refuse("The source %s and the resources %s have different quantities", from, to)
	}
	for r := range from.All() {
		if len(r.Reservations) > 0 && !r.IsDynamicallyReserved() || r.IsPersistentVolume() {
			return Conversion{}, refuse("The reservation of %s cannot be changed", r)
		}
	}
	before, err1 := undone(from)
	after, err2 := undone(to)
	if err1 != nil || err2 != nil || !before.Equal(after) {
		return Conversion{}, refuse("The static reservations of %s cannot be changed", from)
	}
	return Conversion{From: from, To: to}, nil
}

// Steps returns the reservations that an operation removes and adds, each as a resource that has it as the last one. An operation with
// a source can change several on top of each other.
func (c Conversion) Steps(op *mesos.Offer_Operation) (removed, added []resource.Resource) {
	switch {
	case op.GetType() == mesos.Offer_Operation_UNRESERVE:
		return slices.Collect(c.From.All()), nil
	case len(op.GetReserve().GetSource()) == 0:
		return nil, slices.Collect(c.To.All())
	}
	var kept []resource.Reservation
	first := true
	for _, side := range []resource.Resources{c.From, c.To} {
		for r := range side.All() {
			if first {
				kept, first = r.Reservations, false
			}
			n := 0
			for n < min(len(kept), len(r.Reservations)) && kept[n].Equal(r.Reservations[n]) {
				n++
			}
			kept = kept[:n]
		}
	}
	return above(c.From, len(kept)), above(c.To, len(kept))
}

// above returns each reservation of the resources except for the first ones.
func above(all resource.Resources, kept int) (out []resource.Resource) {
	for r := range all.All() {
		for n := len(r.Reservations); n > kept; n-- {
			r.Reservations = r.Reservations[:n]
			out = append(out, r)
		}
	}
	return out
}

// dynamic reads resources whose last reservation must be dynamic.
func dynamic(in []*mesos.Resource) (resource.Resources, error) {
	all, err := read(in...)
	if err != nil {
		return all, err
	}
	for r := range all.All() {
		if !r.IsDynamicallyReserved() {
			return all, refuse("Resource %s is not dynamically reserved", r)
		}
	}
	return all, nil
}
