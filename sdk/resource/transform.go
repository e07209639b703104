package resource

import (
	"errors"
	"fmt"
	"slices"
)

// Filter returns the resources for which keep returns true. It calls keep once for all copies of a
// resource.
func (r Resources) Filter(keep func(Resource) bool) Resources {
	return r.filter(func(x *Resource) bool { return keep(*x) })
}

// filter returns r itself, without allocating, if everything is kept.
func (r Resources) filter(keep func(*Resource) bool) Resources {
	first := 0
	for first < len(r.items) && keep(&r.items[first].Resource) {
		first++
	}
	if first == len(r.items) {
		return r
	}
	var out []item
	out = append(out, r.items[:first]...)
	for i := first + 1; i < len(r.items); i++ {
		if keep(&r.items[i].Resource) {
			out = append(out, r.items[i])
		}
	}
	return Resources{items: out}
}

func (r Resources) any(is func(*Resource) bool) bool {
	for i := range r.items {
		if is(&r.items[i].Resource) {
			return true
		}
	}
	return false
}

// Unreserved returns the resources that aren't reserved.
func (r Resources) Unreserved() Resources {
	return r.filter(func(x *Resource) bool { return len(x.Reservations) == 0 })
}

// Reserved returns the resources that are reserved for any role.
func (r Resources) Reserved() Resources {
	return r.filter(func(x *Resource) bool { return len(x.Reservations) > 0 })
}

// DynamicallyReserved returns the resources whose last reservation was made while the agent was running.
func (r Resources) DynamicallyReserved() Resources {
	return r.filter((*Resource).IsDynamicallyReserved)
}

// ReservedTo returns the resources that are reserved for exactly this role.
func (r Resources) ReservedTo(role string) Resources {
	return r.filter(func(x *Resource) bool { return len(x.Reservations) > 0 && x.ReservationRole() == role })
}

// AllocatableTo returns the resources that the role may use: unreserved ones, and those reserved for the
// role or one of its ancestors.
func (r Resources) AllocatableTo(role string) Resources {
	return r.filter(func(x *Resource) bool {
		return len(x.Reservations) == 0 || IsSubrole(role, x.ReservationRole())
	})
}

// AllocatedTo returns the resources that are allocated to exactly this role.
func (r Resources) AllocatedTo(role string) Resources {
	return r.filter(func(x *Resource) bool { return x.Role == role })
}

// Revocable returns the resources that can be taken back at any time.
func (r Resources) Revocable() Resources {
	return r.filter(func(x *Resource) bool { return x.Revocable })
}

// NonRevocable returns the resources that aren't revocable.
func (r Resources) NonRevocable() Resources {
	return r.filter(func(x *Resource) bool { return !x.Revocable })
}

// Shared returns the volumes that several tasks can use at once.
func (r Resources) Shared() Resources { return r.filter(func(x *Resource) bool { return x.Shared }) }

// NonShared returns the resources that aren't shared.
func (r Resources) NonShared() Resources {
	return r.filter(func(x *Resource) bool { return !x.Shared })
}

// SharedOnce returns the collection with only one copy of each shared volume.
func (r Resources) SharedOnce() Resources {
	if !r.any(func(x *Resource) bool { return x.Shared }) {
		return r
	}
	items := slices.Clone(r.items)
	for i := range items {
		items[i].copies = items[i].counted()
	}
	return Resources{items: items}
}

// PersistentVolumes returns the volumes that outlive the tasks that use them.
func (r Resources) PersistentVolumes() Resources { return r.filter((*Resource).IsPersistentVolume) }

// Roles returns the sorted roles that resources of the collection are reserved for, without duplicates.
func (r Resources) Roles() []string {
	var roles []string
	for i := range r.items {
		if len(r.items[i].Reservations) > 0 {
			roles = append(roles, r.items[i].ReservationRole())
		}
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// AllocationRoles returns the sorted roles that resources of the collection are allocated to, without
// duplicates. It includes "" if some resources aren't allocated.
func (r Resources) AllocationRoles() []string {
	var roles []string
	for i := range r.items {
		if role := r.items[i].Role; len(roles) == 0 || roles[len(roles)-1] != role {
			roles = append(roles, role)
		}
	}
	slices.Sort(roles)
	return slices.Compact(roles)
}

// ByAllocationRole yields each of AllocationRoles, in any order, with the resources that are allocated to it. That takes a single
// pass, however many roles there are.
func (r Resources) ByAllocationRole(yield func(string, Resources) bool) {
	if r.IsEmpty() {
		return
	}
	if role := r.items[0].Role; !r.any(func(x *Resource) bool { return x.Role != role }) {
		yield(role, r)
		return
	}
	parts := map[string][]item{}
	for _, x := range r.items {
		parts[x.Role] = append(parts[x.Role], x)
	}
	for role, items := range parts {
		if !yield(role, Resources{items: items}) {
			return
		}
	}
}

// mapped returns the collection with change applied to every resource. The change must not increase any
// sum.
func (r Resources) mapped(change func(*Resource)) Resources {
	if len(r.items) == 0 {
		return r
	}
	items := slices.Clone(r.items)
	sorted := true
	for i := range items {
		change(&items[i].Resource)
		sorted = sorted && (i == 0 || compareIdentity(&items[i-1].Resource, &items[i].Resource) < 0)
	}
	if sorted { // and there's nothing to merge
		return Resources{items: items}
	}
	out, err := collect(items)
	if err != nil {
		// Quantities didn't change and the sums fitted before. That leaves the number of copies, and a
		// collection of 2^31 volumes doesn't fit into memory.
		panic(fmt.Sprintf("resource: relabel %s: %v", r, err))
	}
	return out
}

// Allocate returns the collection with every resource allocated to the role.
func (r Resources) Allocate(role string) Resources {
	if !r.any(func(x *Resource) bool { return x.Role != role }) {
		return r
	}
	return r.mapped(func(x *Resource) { x.Role = role })
}

// Unallocate returns the collection with no resource allocated to a role.
func (r Resources) Unallocate() Resources { return r.Allocate("") }

// Flatten returns the collection without its reservations.
func (r Resources) Flatten() Resources {
	if !r.any(func(x *Resource) bool { return len(x.Reservations) > 0 }) {
		return r
	}
	return r.mapped(func(x *Resource) { x.Reservations = nil })
}

// PushReservation returns the collection with one more reservation on every resource. It must be dynamic,
// and its role must be a descendant of the role the resource is already reserved for.
func (r Resources) PushReservation(reservation Reservation) (Resources, error) {
	reservation, _ = reservation.ordered()
	items := slices.Clone(r.items)
	for i := range items {
		x := &items[i].Resource
		x.Reservations = append(slices.Clone(x.Reservations), reservation)
		if err := x.Validate(); err != nil {
			return Resources{}, err
		}
	}
	return collect(items)
}

// PopReservation returns the collection with the last reservation of every resource removed. It's an error
// if a resource isn't reserved.
func (r Resources) PopReservation() (Resources, error) {
	items := slices.Clone(r.items)
	for i := range items {
		x := &items[i].Resource
		n := len(x.Reservations)
		if n == 0 {
			return Resources{}, fmt.Errorf("unreserve %s: %w", *x, errUnreserved)
		}
		x.Reservations = slices.Clone(x.Reservations[:n-1])
	}
	return collect(items)
}

var errUnreserved = errors.New("resource is not reserved")
