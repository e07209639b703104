package resource

import (
	"fmt"
	"iter"
	"math"
	"slices"
)

// Resources is an immutable collection of resources. It's sorted, has no empty entries, and merges
// resources that differ only in their values. The zero value is an empty collection. Copies share their
// storage.
//
// Resources that can't be divided (see Resource.IsWhole) are never merged but counted: a shared volume used
// by three tasks is three copies of one resource.
//
// For each name, the sum of all quantities fits a Scalar. Operations that would exceed it return
// ErrOverflow.
type Resources struct{ items []item }

// New returns a collection of the given resources, without the empty ones. It returns an error if a
// resource is invalid, if ranges of one resource overlap, or if a sum overflows.
func New(in ...Resource) (Resources, error) {
	items := make([]item, 0, len(in))
	for i := range in {
		r := in[i]
		if err := r.normalise(); err != nil {
			return Resources{}, err
		}
		if !r.IsEmpty() {
			items = append(items, item{Resource: r, copies: 1})
		}
	}
	all, err := collect(items)
	all.items = trimmed(all.items, len(in))
	return all, err
}

// trimmed returns a copy of a list that was merged from more items. It would keep their memory otherwise.
func trimmed[T any](list []T, before int) []T {
	if len(list) < before {
		return slices.Clone(list)
	}
	return list
}

// normalise validates the resource and sorts and merges its value.
func (r *Resource) normalise() error {
	if err := r.Validate(); err != nil {
		return err
	}
	var err error
	ranges, set := r.Ranges, r.Set
	switch r.Kind {
	case KindRanges:
		ranges, err = NewRanges(r.Ranges...)
	case KindSet:
		set, err = NewSet(r.Set...)
	}
	if err != nil {
		return fmt.Errorf("Resource '%s' is invalid: %w", *r, err) //nolint:staticcheck // Mesos's words, shown to its clients
	}
	r.Ranges, r.Set, r.Reservations = ranges, set, orderLabels(r.Reservations)
	return nil
}

// collect sorts and merges items. It reuses the slice.
func collect(items []item) (Resources, error) {
	slices.SortStableFunc(items, func(a, b item) int { return compareIdentity(&a.Resource, &b.Resource) })
	out := items[:0]
	for len(items) > 0 {
		same := 1
		for same < len(items) && compareIdentity(&items[0].Resource, &items[same].Resource) == 0 {
			same++
		}
		// Merge in pairs. Adding many sets one after the other would take quadratic time.
		for step := 1; step < same; step *= 2 {
			for i := 0; i+step < same; i += 2 * step {
				if err := items[i].add(&items[i+step]); err != nil {
					return Resources{}, err
				}
			}
		}
		out, items = append(out, items[0]), items[same:]
	}
	return checked(out)
}

// checked returns a collection of sorted and merged items, or an error if the sum of a name overflows.
func checked(items []item) (Resources, error) {
	if len(items) == 0 {
		return Resources{}, nil
	}
	var sum Scalar
	for i := range items {
		if i == 0 || items[i].Name != items[i-1].Name {
			sum = 0
		}
		amount, copies := items[i].Quantity(), Scalar(items[i].counted())
		if amount > (math.MaxInt64-sum)/copies {
			return Resources{}, fmt.Errorf("sum of %s: %w", items[i].Name, ErrOverflow)
		}
		sum += amount * copies
	}
	return Resources{items: items}, nil
}

// Add returns everything that is in r or o. Scalars are added; the error is ErrOverflow if a sum doesn't
// fit. Ranges and sets are united, as in Mesos: an integer that's in both appears once in the result.
func (r Resources) Add(o Resources) (Resources, error) {
	if len(o.items) == 0 {
		return r, nil
	}
	if len(r.items) == 0 {
		return o, nil
	}
	// One tends to have most items of the other. A little spare room saves copying a long list again for a few new ones.
	few, many := min(len(r.items), len(o.items)), max(len(r.items), len(o.items))
	out := make([]item, 0, many+min(few, many/8))
	i, j := 0, 0
	for i < len(r.items) && j < len(o.items) {
		switch c := compareIdentity(&r.items[i].Resource, &o.items[j].Resource); {
		case c < 0:
			out = append(out, r.items[i])
			i++
		case c > 0:
			out = append(out, o.items[j])
			j++
		default:
			out = append(out, r.items[i])
			if err := out[len(out)-1].add(&o.items[j]); err != nil {
				return Resources{}, err
			}
			i++
			j++
		}
	}
	out = append(out, r.items[i:]...)
	return checked(append(out, o.items[j:]...))
}

// Sum adds up the resources that part returns for each element, as Add does. If the sum would overflow, it leaves out some elements,
// possibly more than necessary. With many different resources, it's much faster than calling Add repeatedly, which copies the sum each time.
func Sum[T any](all []T, part func(*T) Resources) Resources {
	switch len(all) {
	case 0:
		return Resources{}
	case 1:
		return part(&all[0])
	}
	first := Sum(all[:len(all)/2], part)
	if sum, err := first.Add(Sum(all[len(all)/2:], part)); err == nil {
		return sum
	}
	return first
}

// Sub returns r without o. The error is ErrNotContained if r doesn't contain all of o.
func (r Resources) Sub(o Resources) (Resources, error) {
	if len(o.items) == 0 {
		return r, nil
	}
	out := make([]item, 0, len(r.items))
	j := 0
	for i := range r.items {
		if j < len(o.items) && compareIdentity(&r.items[i].Resource, &o.items[j].Resource) == 0 {
			if !r.items[i].contains(&o.items[j]) {
				break
			}
			rest := r.items[i]
			if rest.sub(&o.items[j]) {
				out = append(out, rest)
			}
			j++
			continue
		}
		out = append(out, r.items[i])
	}
	if j < len(o.items) {
		return Resources{}, fmt.Errorf("%s does not contain %s: %w", r, o, ErrNotContained)
	}
	return remainder(out), nil
}

// remainder returns the items that a subtraction has left. If there are only a few, it copies them, so that the larger array can be freed.
func remainder(items []item) Resources {
	const spare = 8
	switch {
	case len(items) == 0:
		return Resources{}
	case cap(items) > 2*len(items)+spare:
		return Resources{items: slices.Clone(items)}
	}
	return Resources{items: items}
}

// Minus returns r without o, ignoring anything in o that r doesn't have.
func (r Resources) Minus(o Resources) Resources {
	if len(o.items) == 0 || len(r.items) == 0 {
		return r
	}
	var out []item
	j := 0
	for i := range r.items {
		c := -1
		for j < len(o.items) {
			if c = compareIdentity(&r.items[i].Resource, &o.items[j].Resource); c <= 0 {
				break
			}
			j++
		}
		rest := r.items[i]
		if c == 0 && j < len(o.items) && !rest.minus(&o.items[j]) {
			continue
		}
		if out == nil {
			out = make([]item, 0, len(r.items)-i)
		}
		out = append(out, rest)
	}
	return remainder(out)
}

// Contains reports whether r holds all of o. It doesn't allocate.
func (r Resources) Contains(o Resources) bool {
	i := 0
	for j := range o.items {
		for {
			if i == len(r.items) {
				return false
			}
			c := compareIdentity(&r.items[i].Resource, &o.items[j].Resource)
			if c > 0 {
				return false
			}
			i++
			if c == 0 {
				break
			}
		}
		if !r.items[i-1].contains(&o.items[j]) {
			return false
		}
	}
	return true
}

// Covers is like Contains, but one copy of a shared volume in r is enough for any number of them in o.
func (r Resources) Covers(o Resources) bool {
	if r.Contains(o) {
		return true
	}
	shared := o.Shared()
	return r.Contains(o.NonShared()) && len(shared.Intersect(r).items) == len(shared.items)
}

// Intersect returns what is in both r and o. Volumes have the container paths and principals that they have in r.
func (r Resources) Intersect(o Resources) Resources { return r.Minus(r.Minus(o)) }

// Equal reports whether r and o hold the same resources.
func (r Resources) Equal(o Resources) bool {
	if len(r.items) != len(o.items) {
		return false
	}
	for i := range r.items {
		a, b := &r.items[i], &o.items[i]
		if compareIdentity(&a.Resource, &b.Resource) != 0 || !a.equalValue(b) {
			return false
		}
	}
	return true
}

// IsEmpty reports whether the collection is empty.
func (r Resources) IsEmpty() bool { return len(r.items) == 0 }

// Len returns the number of resources that All yields.
func (r Resources) Len() int {
	n := 0
	for i := range r.items {
		n += r.items[i].copies
	}
	return n
}

// All yields the resources in order, each copy separately. Don't modify what a Resource points to: it
// belongs to the collection.
func (r Resources) All() iter.Seq[Resource] {
	return func(yield func(Resource) bool) {
		for i := range r.items {
			for range r.items[i].copies {
				if !yield(r.items[i].Resource) {
					return
				}
			}
		}
	}
}

// String formats the collection as Mesos does: cpus(allocated: *):63.9; ports(allocated: *):[31000-39999].
// An empty collection is {}.
func (r Resources) String() string {
	if len(r.items) == 0 {
		return "{}"
	}
	var b []byte
	for x := range r.All() {
		if len(b) > 0 {
			b = append(b, "; "...)
		}
		b = x.appendTo(b)
	}
	return string(b)
}
