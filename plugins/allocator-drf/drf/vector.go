package drf

import (
	"math"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// names assigns numbers to resource names.
type names struct {
	index map[string]int
	list  []string
}

// The numbers of the resources that every task needs.
const (
	cpus = iota
	mem
)

func newNames() *names {
	return &names{index: make(map[string]int), list: []string{cpus: "cpus", mem: "mem"}}
}

func (n *names) of(name string) int {
	switch name {
	case "cpus":
		return cpus
	case "mem":
		return mem
	}
	i, found := n.index[name]
	if !found {
		i = len(n.list)
		n.index[name] = i
		n.list = append(n.list, name)
	}
	return i
}

// vector has amounts in thousandths, indexed by the number of their resource name. Amounts beyond its
// length are zero.
//
// Sums that don't fit into 64 bits wrap around, so that adding and subtracting always undo each other. In a
// cluster large enough for that, shares would be wrong, but nothing else: what can be offered is decided
// with the checked arithmetic of package resource.
type vector []int64

func (v vector) get(i int) int64 {
	if i < len(v) {
		return v[i]
	}
	return 0
}

func (v *vector) add(i int, amount int64) {
	if more := i + 1 - len(*v); more > 0 {
		*v = append(slices.Grow(*v, max(more, 4)), make(vector, more)...)
	}
	(*v)[i] += amount
}

// addAll adds o, or subtracts it if sign is -1.
func (v *vector) addAll(o vector, sign int64) {
	for i, amount := range o {
		if amount != 0 {
			v.add(i, amount*sign)
		}
	}
}

// reset empties the vector but keeps its memory.
func (v *vector) reset() { *v = (*v)[:0] }

// scalars adds the amounts of the scalar resources. It leaves out shared
// volumes, which count once per agent; see node.shared.
func (v *vector) scalars(n *names, r resource.Resources) {
	for x := range r.All() {
		if x.Kind == resource.KindScalar && !x.Shared {
			v.add(n.of(x.Name), int64(x.Scalar))
		}
	}
}

// unlimited is more than any cluster has. The sum of a few such amounts doesn't overflow.
const unlimited = math.MaxInt64 / 8

// isZero reports whether no amount is positive.
func (v vector) isZero() bool {
	return !slices.ContainsFunc(v, func(amount int64) bool { return amount > 0 })
}

// plus returns the sum as a new vector.
func (v vector) plus(o vector) vector {
	sum := slices.Clone(v)
	sum.addAll(o, 1)
	return sum
}

// beyond returns by how much each amount exceeds that in o, or 0.
func (v vector) beyond(o vector) vector {
	out := make(vector, len(v))
	for i, amount := range v {
		out[i] = max(amount-o.get(i), 0)
	}
	return out
}

// atMost returns the smaller of each pair of amounts.
func (v vector) atMost(o vector) vector {
	out := make(vector, len(v))
	for i, amount := range v {
		out[i] = min(amount, o.get(i))
	}
	return out
}

// fractionOf returns the largest fraction that an amount is of that in whole. It ignores the resources that whole doesn't have.
func (v vector) fractionOf(whole vector) (fraction float64) {
	for i, amount := range whole {
		if amount > 0 {
			fraction = max(fraction, float64(v.get(i))/float64(amount))
		}
	}
	return fraction
}

// byName returns the positive amounts in whole units, or nil if there are none.
func (v vector) byName(n *names) (out map[string]float64) {
	for i, amount := range v {
		if amount > 0 {
			if out == nil {
				out = make(map[string]float64)
			}
			out[n.list[i]] = resource.Scalar(amount).Float()
		}
	}
	return out
}
