package drf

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
	compares, steps int
	// checked and satisfied have a bit for each agent, by its index.
	checked, satisfied bits
}

func newConstraints(in allocator.RoleConstraints) constraints {
	c := constraints{RoleConstraints: in}
	for _, g := range in.Groups {
		c.compares += len(g.Constraints)
		for i := range g.Constraints {
			if p := g.Constraints[i].Predicate(); p == allocator.TextMatches || p == allocator.TextNotMatches {
				c.steps += programSize(g.Constraints[i].Text())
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
func (c *client) constrain(in allocator.RoleConstraints) bool {
	if sameConstraints(c.constraints.RoleConstraints, in) {
		return false
	}
	c.constraints = newConstraints(in)
	return true
}

// satisfies reports whether the agent satisfies the client's constraints. If known is false, the client's principal
// has to wait for the next interval to find out.
func (a *Allocator) satisfies(now time.Time, c *client, ag *agent) (yes, known bool) {
	k := &c.constraints
	switch {
	case len(k.Groups) == 0:
		return true, true
	case k.checked.has(ag.index):
		return k.satisfied.has(ag.index), true
	case !a.spend(now, c.framework.effort, k.compares*(len(ag.Attributes)+1)+k.steps*(ag.longest+1)):
		return false, false
	}
	yes = k.Match(&ag.Agent)
	a.constrained[c] = true
	k.checked.set(ag.index, true)
	k.satisfied.set(ag.index, yes)
	return yes, true
}

// recheck forgets which constraints the agent with that index satisfies.
func (a *Allocator) recheck(index int) {
	for c := range a.constrained {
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

func (b bits) has(i int) bool { return i/64 < len(b) && b[i/64]&(1<<(i%64)) != 0 }

func (b *bits) set(i int, to bool) {
	switch {
	case to:
		if more := i/64 + 1 - len(*b); more > 0 {
			*b = append(*b, make(bits, more)...)
		}
		(*b)[i/64] |= 1 << (i % 64)
	case b.has(i):
		(*b)[i/64] &^= 1 << (i % 64)
	}
}

// keep removes the numbers for which wanted returns false.
func (b bits) keep(wanted func(int) bool) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			if bit := mathbits.TrailingZeros64(word); !wanted(64*i + bit) {
				b[i] &^= 1 << bit
			}
		}
	}
}
