package cluster

import (
	mathbits "math/bits"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Frameworks write their offer constraints themselves, and regular expressions take time. So the allocator remembers
// which agents satisfy them, and the work counts for the framework's principal. Agents that it hasn't checked yet have to
// wait for a later cycle.

// constraints are those of a client. The zero value has none.
type constraints struct {
	allocator.RoleConstraints
	// compares is the number of constraints, and steps the size of their regular expressions.
	compares, Steps int
	// checked and satisfied have a bit for each agent, by its index.
	checked, satisfied bits
}

// NewConstraints estimates the work to check the constraints.
func NewConstraints(in allocator.RoleConstraints) constraints {
	c := constraints{RoleConstraints: in}
	for _, g := range in.Groups {
		c.compares += len(g.Constraints)
		for i := range g.Constraints {
			if p := g.Constraints[i].Predicate(); p == allocator.TextMatches || p == allocator.TextNotMatches {
				c.Steps += programSize(g.Constraints[i].Text())
			}
		}
	}
	return c
}

// programSize estimates the size of a compiled expression. The master allows at most 100 instructions.
func programSize(expression string) int {
	const most = 100
	if slices.Contains([]byte(expression), '{') { // repetitions make a short expression large
		return most
	}
	return min(len(expression), most)
}

// constrain replaces a client's constraints, and reports whether they have changed.
func (c *Client) constrain(in allocator.RoleConstraints) bool {
	if sameConstraints(c.constraints.RoleConstraints, in) {
		return false
	}
	c.constraints = NewConstraints(in)
	return true
}

// Satisfies reports whether the agent satisfies the client's constraints. If known is false, the client's principal
// has to wait for the next interval to find out.
func (st *State) Satisfies(now time.Time, c *Client, ag *Agent) (yes, known bool) {
	k := &c.constraints
	switch {
	case len(k.Groups) == 0:
		return true, true
	case k.checked.Has(ag.Index):
		return k.satisfied.Has(ag.Index), true
	case !st.Spend(now, c.Framework.Effort, k.compares*(len(ag.Attributes)+1)+k.Steps*(ag.longest+1)):
		return false, false
	}
	yes = k.Match(&ag.Agent)
	st.constrained[c] = true
	k.checked.set(ag.Index, true)
	k.satisfied.set(ag.Index, yes)
	return yes, true
}

// recheck forgets which constraints the agent with that index satisfies.
func (st *State) recheck(index int) {
	for c := range st.constrained {
		c.constraints.checked.set(index, false)
	}
}

// longestText returns the length of the longest text that constraints compare.
func longestText(a *allocator.Agent) int {
	longest := max(len(a.Hostname), len(a.Region), len(a.Zone))
	for i := range a.Attributes {
		longest = max(longest, len(a.Attributes[i].Text))
	}
	return longest
}

// sameProperties reports whether two descriptions of an agent satisfy the same constraints.
func sameProperties(a, b *allocator.Agent) bool {
	return a.Hostname == b.Hostname && a.Region == b.Region && a.Zone == b.Zone && slices.EqualFunc(a.Attributes, b.Attributes,
		func(x, y resource.Attribute) bool { return x.Name == y.Name && x.Kind == y.Kind && x.Text == y.Text })
}

// bits is a set of small numbers.
type bits []uint64

func (b bits) Has(i int) bool { return i/64 < len(b) && b[i/64]&(1<<(i%64)) != 0 }

func (b *bits) set(i int, to bool) {
	switch {
	case to:
		if more := i/64 + 1 - len(*b); more > 0 {
			*b = append(*b, make(bits, more)...)
		}
		(*b)[i/64] |= 1 << (i % 64)
	case b.Has(i):
		(*b)[i/64] &^= 1 << (i % 64)
	}
}

// Keep removes the numbers for which wanted returns false.
func (b bits) Keep(wanted func(int) bool) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			if bit := mathbits.TrailingZeros64(word); !wanted(64*i + bit) {
				b[i] &^= 1 << bit
			}
		}
	}
}

// Suits reports whether the client can be offered the agent. For known, see satisfies.
func (st *State) Suits(now time.Time, c *Client, ag *Agent) (yes, known bool) {
	if ag.Gone || allocator.AgentObstacle(&c.Framework.Framework, c.Role, &ag.Agent) != "" {
		return false, true
	}
	return st.Satisfies(now, c, ag)
}

// Minimum returns sets of quantities. An offer to the client must reach at least one of them.
func (st *State) Minimum(c *Client) []resource.Quantities {
	if c.hasMinimum {
		return c.minimum
	}
	return st.MinAllocatable
}

// fewSets is the largest number of sets that the function enough compares one by one.
const fewSets = 4

// Enough reports whether the resources reach one of the sets. If there are no sets, anything is enough. With a few
// sets, it doesn't allocate.
func Enough(sets []resource.Quantities, r resource.Resources) bool {
	if len(sets) > fewSets { // count the ports only once, because there can be thousands of ranges
		return slices.ContainsFunc(sets, r.Cardinalities().Contains)
	}
	return len(sets) == 0 || slices.ContainsFunc(sets, func(set resource.Quantities) bool { return covers(r, set) })
}

// countsRanges reports whether the function enough may have to count ranges for these sets.
func countsRanges(sets []resource.Quantities) bool {
	for _, set := range sets {
		for name := range set.All() {
			if name != "cpus" && name != "mem" && name != "disk" && name != "gpus" {
				return true
			}
		}
	}
	return len(sets) > fewSets
}

func covers(r resource.Resources, q resource.Quantities) bool {
	for name, amount := range q.All() {
		if r.Amount(name) < amount {
			return false
		}
	}
	return true
}
