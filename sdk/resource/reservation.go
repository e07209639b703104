package resource

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Label is a key with an optional value.
type Label struct {
	Key      string
	Value    string
	HasValue bool
}

func compareLabel(a, b Label) int {
	if c := strings.Compare(a.Key, b.Key); c != 0 {
		return c
	}
	return cmp.Or(compareBool(a.HasValue, b.HasValue), strings.Compare(a.Value, b.Value))
}

// fewLabels is how many labels a list can have and still be sorted quickly.
const fewLabels = 16

// compareLabels compares two lists of labels. The order within a list doesn't matter.
func compareLabels(a, b []Label) int {
	if len(a) != len(b) || slices.Equal(a, b) { // sorting takes long
		return cmp.Compare(len(a), len(b))
	}
	if !slices.IsSortedFunc(a, compareLabel) || !slices.IsSortedFunc(b, compareLabel) {
		a, b = append(make([]Label, 0, fewLabels), a...), append(make([]Label, 0, fewLabels), b...) // short copies stay on the stack
		slices.SortFunc(a, compareLabel)
		slices.SortFunc(b, compareLabel)
	}
	return slices.CompareFunc(a, b, compareLabel)
}

// orderLabels prepares reservations for compareReservation. Otherwise, every comparison would sort their labels.
func orderLabels(stack []Reservation) []Reservation {
	for i, r := range stack {
		if ordered, changed := r.ordered(); changed {
			stack = slices.Clone(stack)
			stack[i] = ordered
		}
	}
	return stack
}

// ordered sorts a long list of labels. A short one stays as the client has written it, so ordered only notes its order.
func (r Reservation) ordered() (_ Reservation, changed bool) {
	before := r.order
	switch r.order = 0; {
	case slices.IsSortedFunc(r.Labels, compareLabel):
	case len(r.Labels) > fewLabels:
		r.Labels = slices.SortedFunc(slices.Values(r.Labels), compareLabel)
		return r, true
	default:
		all := [fewLabels]int{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}
		indexes := all[:len(r.Labels)]
		slices.SortStableFunc(indexes, func(i, j int) int { return compareLabel(r.Labels[i], r.Labels[j]) })
		for n, i := range indexes {
			r.order |= uint64(n^i) << (4 * n) //nolint:gosec // indexes
		}
	}
	return r, r.order != before
}

// label returns the n-th label in sorted order.
func (r *Reservation) label(n int) Label { return r.Labels[n^int(r.order>>(4*n)&15)] } //nolint:gosec // four bits

func appendLabels(b []byte, labels []Label) []byte {
	b = append(b, '{')
	for i, l := range labels {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = append(b, l.Key...)
		if l.HasValue {
			b = append(append(b, ": "...), l.Value...)
		}
	}
	return append(b, '}')
}

// ReservationType is how a reservation was made.
type ReservationType uint8

const (
	// Static reservations come from the agent's configuration and can't be removed.
	Static ReservationType = iota + 1
	// Dynamic reservations are made and removed while the agent is running.
	Dynamic
)

// String returns the type's name on the wire.
func (t ReservationType) String() string {
	switch t {
	case Static:
		return "STATIC"
	case Dynamic:
		return "DYNAMIC"
	default:
		return "UNKNOWN"
	}
}

// Reservation keeps resources for a role and its descendants.
type Reservation struct {
	Type         ReservationType
	Role         string
	Principal    string // who made it; only valid if HasPrincipal is set
	HasPrincipal bool
	Labels       []Label // New sorts them if there are more than 16

	// order has four bits for each position n in the sorted labels: n XOR the label's index. So it's 0 if Labels is sorted.
	order uint64
}

// compareReservation compares reservations that have been ordered.
func compareReservation(a, b Reservation) int {
	c := cmp.Or(
		compareText(a.Role, b.Role),
		cmp.Compare(a.Type, b.Type),
		compareBool(a.HasPrincipal, b.HasPrincipal),
		compareText(a.Principal, b.Principal),
		cmp.Compare(len(a.Labels), len(b.Labels)),
	)
	for n := 0; c == 0 && n < len(a.Labels); n++ {
		if x, y := a.label(n), b.label(n); x != y {
			c = compareLabel(x, y)
		}
	}
	return c
}

// Equal reports whether two reservations are the same. The order of labels doesn't matter.
func (r Reservation) Equal(o Reservation) bool {
	r, _ = r.ordered()
	o, _ = o.ordered()
	return compareReservation(r, o) == 0
}

// String formats the reservation as Mesos does: (DYNAMIC,eng,alice).
func (r Reservation) String() string { return string(r.appendTo(nil)) }

func (r Reservation) appendTo(b []byte) []byte {
	b = append(append(append(append(b, '('), r.Type.String()...), ','), r.Role...)
	if r.HasPrincipal {
		b = append(append(b, ','), r.Principal...)
	}
	if len(r.Labels) > 0 {
		b = appendLabels(append(b, ','), r.Labels)
	}
	return append(b, ')')
}

func appendReservations(b []byte, stack []Reservation) []byte {
	b = append(b, "(reservations: ["...)
	for i, r := range stack {
		if i > 0 {
			b = append(b, ',')
		}
		b = r.appendTo(b)
	}
	return append(b, "])"...)
}

// validateReservations checks the reservations of a resource. Each one after the first refines the one
// before it: it must be dynamic, and its role must be a descendant of the previous role.
func validateReservations(stack []Reservation) error {
	for i, r := range stack {
		if err := ValidateRole(r.Role); err != nil {
			return fmt.Errorf("Invalid reservation: %w", err) //nolint:staticcheck // Mesos's words, shown to its clients
		}
		switch {
		case r.Role == DefaultRole:
			return fmt.Errorf("Invalid reservation: role \"*\" cannot be reserved") //nolint:staticcheck // as above
		case r.Type != Static && r.Type != Dynamic:
			return fmt.Errorf("Invalid reservation: unknown type") //nolint:staticcheck // as above
		case i > 0 && r.Type == Static:
			return fmt.Errorf("Invalid refined reservation: A refined reservation cannot be STATIC") //nolint:staticcheck // as above
		case i > 0 && !IsStrictSubrole(r.Role, stack[i-1].Role):
			//nolint:staticcheck // as above
			return fmt.Errorf("Invalid refined reservation: role '%s' is not a refinement of '%s'", r.Role, stack[i-1].Role)
		}
	}
	return nil
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	default:
		return 1
	}
}

// compareText is strings.Compare, but faster if the strings are equal, which is the usual case.
func compareText(a, b string) int {
	if a == b {
		return 0
	}
	return strings.Compare(a, b)
}
