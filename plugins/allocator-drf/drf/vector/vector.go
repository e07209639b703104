// Package vector does fast arithmetic on amounts of resources, by giving each resource name a number. It imports only the SDK.
package vector

import (
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Names assigns numbers to resource names.
type Names struct {
	Index map[string]int
	List  []string
}

// The numbers of the resources that every task needs.
const (
	CPUs = iota
	Mem
)

// NewNames returns a Names that contains only cpus and mem.
func NewNames() *Names {
	return &Names{Index: make(map[string]int), List: []string{CPUs: "cpus", Mem: "mem"}}
}

// Of returns the number of a name, and assigns one if the name is new.
func (n *Names) Of(name string) int {
	switch name {
	case "cpus":
		return CPUs
	case "mem":
		return Mem
	}
	i, found := n.Index[name]
	if !found {
		i = len(n.List)
		n.Index[name] = i
		n.List = append(n.List, name)
	}
	return i
}

// Vector holds resource amounts in thousandths. It's indexed by the numbers that Names assigns. Amounts beyond its length are zero.
//
// Sums that don't fit into 64 bits wrap around, so that adding and subtracting always undo each other. An overflow
// would only make shares wrong, because offers are computed with the checked arithmetic of package resource.
type Vector []int64

// Get returns the amount of a resource.
func (v Vector) Get(i int) int64 {
	if i < len(v) {
		return v[i]
	}
	return 0
}

// Add adds to the amount of a resource.
func (v *Vector) Add(i int, amount int64) {
	if more := i + 1 - len(*v); more > 0 {
		*v = append(slices.Grow(*v, max(more, 4)), make(Vector, more)...)
	}
	(*v)[i] += amount
}

// AddAll adds o, or subtracts it if sign is -1.
func (v *Vector) AddAll(o Vector, sign int64) {
	for i, amount := range o {
		if amount != 0 {
			v.Add(i, amount*sign)
		}
	}
}

// Reset empties the vector but keeps its memory.
func (v *Vector) Reset() { *v = (*v)[:0] }

// Scalars adds the scalar resources in r to v. It leaves out shared volumes, which count once per agent; see share.Node.
func (v *Vector) Scalars(n *Names, r resource.Resources) {
	for x := range r.All() {
		if x.Kind == resource.KindScalar && !x.Shared {
			v.Add(n.Of(x.Name), int64(x.Scalar))
		}
	}
}

// Unlimited is more than any cluster has. The sum of a few such amounts doesn't overflow.
const Unlimited = math.MaxInt64 / 8

// IsZero reports whether no amount is positive.
func (v Vector) IsZero() bool {
	return !slices.ContainsFunc(v, func(amount int64) bool { return amount > 0 })
}

// Plus returns the sum as a new vector.
func (v Vector) Plus(o Vector) Vector {
	sum := slices.Clone(v)
	sum.AddAll(o, 1)
	return sum
}

// Beyond returns v minus o, with negative amounts replaced by 0.
func (v Vector) Beyond(o Vector) Vector {
	out := make(Vector, len(v))
	for i, amount := range v {
		out[i] = max(amount-o.Get(i), 0)
	}
	return out
}

// AtMost returns the smaller of each pair of amounts.
func (v Vector) AtMost(o Vector) Vector {
	out := make(Vector, len(v))
	for i, amount := range v {
		out[i] = min(amount, o.Get(i))
	}
	return out
}

// FractionOf returns the largest ratio v[i]/whole[i]. It skips resources for which whole[i] isn't positive.
func (v Vector) FractionOf(whole Vector) (fraction float64) {
	for i, amount := range whole {
		if amount > 0 {
			fraction = max(fraction, float64(v.Get(i))/float64(amount))
		}
	}
	return fraction
}

// ByName returns the positive amounts in whole units, or nil if there are none.
func (v Vector) ByName(n *Names) (out map[string]float64) {
	for i, amount := range v {
		if amount > 0 {
			if out == nil {
				out = make(map[string]float64)
			}
			out[n.List[i]] = resource.Scalar(amount).Float()
		}
	}
	return out
}

// ReservedFor returns the role that a resource is reserved for, or "".
func ReservedFor(x *resource.Resource) string {
	if len(x.Reservations) == 0 {
		return ""
	}
	return x.ReservationRole()
}

// Counted reports whether quotas apply to a resource.
func Counted(x *resource.Resource) bool { return x.Kind == resource.KindScalar && !x.Revocable }

// Fungible reports whether a resource is interchangeable, meaning that only its name and amount matter to any task.
func Fungible(x resource.Resource) bool { return Counted(&x) && x.Disk == nil }

// WholeGPUs rounds the GPUs in v down, because they can't be split. It returns v.
func (n *Names) WholeGPUs(v Vector) Vector {
	if name, known := n.Index["gpus"]; known && name < len(v) {
		v[name] -= v[name] % 1000
	}
	return v
}

// Cut returns a part of r that is no larger than the given amounts. It takes only Fungible resources.
func (n *Names) Cut(r resource.Resources, amounts Vector) (resource.Resources, error) {
	var parts []resource.Resource
	amounts = slices.Clone(amounts)
	for x := range r.All() {
		if !Fungible(x) {
			continue
		}
		if name := n.Of(x.Name); amounts.Get(name) > 0 {
			x.Scalar = min(x.Scalar, resource.Scalar(amounts[name]))
			amounts[name] -= int64(x.Scalar)
			parts = append(parts, x)
		}
	}
	return resource.New(parts...)
}

// Lendable returns the amounts of the resources that are neither reserved nor revocable.
func (n *Names) Lendable(r resource.Resources) (v Vector) {
	for x := range r.All() {
		if Counted(&x) && ReservedFor(&x) == "" {
			v.Add(n.Of(x.Name), int64(x.Scalar))
		}
	}
	return v
}

// IsSparse reports whether a slice or map has far fewer items than it once had. If so, it should be copied, because
// slices and maps never release memory by themselves.
func IsSparse(now, most int) bool { return most > 8 && now < most/4 }

// Shrunk returns s, or a smaller copy if most of its capacity is unused.
func Shrunk[T any](s []T) []T {
	if IsSparse(len(s), cap(s)) {
		return append([]T(nil), s...)
	}
	return s
}
