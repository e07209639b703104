package master

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// An agent's total always equals the sum of its free, used and offered resources. Only the functions in this
// file move resources between the three. Shared volumes are the exception: they stay free, and each offer and task has a copy.

func (a *Agent) copyUses() { a.Uses = slices.Clone(a.Uses) }

// editUse returns the agent's entry for a framework, and adds one if there is none. The caller may modify it.
func (a *Agent) editUse(framework string) *Use {
	i, found := slices.BinarySearchFunc(a.Uses, framework, compareUse)
	if !found {
		a.Uses = slices.Insert(a.Uses, i, Use{Framework: framework})
	}
	return &a.Uses[i]
}

// tidy removes a framework's entry if it is empty.
func (a *Agent) tidy(framework string) {
	i, found := slices.BinarySearchFunc(a.Uses, framework, compareUse)
	if found && a.Uses[i].Used.IsEmpty() && a.Uses[i].Offered.IsEmpty() {
		a.Uses = slices.Delete(a.Uses, i, i+1)
	}
}

// offer turns free resources into offered ones. r is allocated to a role and must be free.
func (a *Agent) offer(framework string, r resource.Resources) {
	a.offerAs(framework, r.Unallocate(), r)
}

// offerAs is offer for a caller that has the same resources without their role, too.
func (a *Agent) offerAs(framework string, free, r resource.Resources) {
	a.Free = subtract(a.Free, free.NonShared())
	u := a.editUse(framework)
	u.Offered = sumOf(u.Offered, r)
}

// unoffer turns offered resources back into free ones.
func (a *Agent) unoffer(framework string, r resource.Resources) {
	u := a.editUse(framework)
	u.Offered = subtract(u.Offered, r)
	a.release(framework, r)
}

// convert replaces resources that a framework has been offered. Without a framework, they must be free.
func (a *Agent) convert(framework string, c conversion.Conversion) {
	plain := c.Unallocate()
	a.Total, a.reported = replace(a.Total, plain), replace(a.reported, plain)
	if framework != "" {
		u := a.editUse(framework)
		u.Offered = replace(u.Offered, c)
		a.Free = sumOf(a.Free.Minus(plain.From.Shared()), plain.To.Shared())
		a.tidy(framework) // CREATE_DISK may have taken all of it
	} else {
		a.Free = replace(a.Free, plain)
	}
	if a.overcommitted {
		a.updateFree()
	}
}

// canCount reports whether a framework can get more without an overflow. An agent can report any use, and change its total at will.
func (a *Agent) canCount(framework string, r resource.Resources) bool {
	i, found := slices.BinarySearchFunc(a.Uses, framework, compareUse)
	if !found {
		return true
	}
	_, err := sumOf(a.Uses[i].Used, a.Uses[i].Offered).Add(r)
	return err == nil
}

// replace makes a conversion, whose resources must be there.
func replace(all resource.Resources, c conversion.Conversion) resource.Resources {
	return sumOf(subtract(all, c.From), c.To)
}

// launch turns offered resources into used ones.
func (a *Agent) launch(framework string, r resource.Resources) {
	u := a.editUse(framework)
	u.Offered = subtract(u.Offered, r)
	u.Used = sumOf(u.Used, r)
}

// adopt adds resources that a task already uses, according to the agent, and returns what it added. They may
// exceed what the agent has. Resources that clash with another task's, such as the same port, are left out.
func (a *Agent) adopt(framework string, r resource.Resources) resource.Resources {
	u := a.editUse(framework)
	u.Used, r = addApart(u.Used, r)
	a.tidy(framework)
	a.take(r)
	return r
}

// take removes resources that are in use from the free ones. There may be less of them.
func (a *Agent) take(r resource.Resources) {
	r = r.Unallocate()
	a.overcommitted = a.overcommitted || !a.Free.Covers(r)
	a.Free = a.Free.Minus(r.NonShared())
}

// addApart adds r in such a way that subtracting it later restores the old value. It returns the sum and what it
// added: if r overlaps with existing ranges or sets, only its scalars, and nothing if those don't fit either.
// Two tasks can't use the same port, not even for different roles.
func addApart(to, r resource.Resources) (sum, added resource.Resources) {
	if r.Size()+to.NonShared().Size() > 2*maxTotal { // no agent has that much, and every sum would take long
		return to, resource.Resources{}
	}
	sum, err := to.Add(r)
	if err == nil && !onlyScalars(r) {
		rest, e := sum.Unallocate().Sub(r.Unallocate())
		if err = e; err == nil && !rest.Equal(to.Unallocate()) {
			r = r.Filter(func(x resource.Resource) bool { return x.Kind == resource.KindScalar })
			sum, err = to.Add(r)
		}
	}
	if err != nil {
		return to, resource.Resources{}
	}
	return sum, r
}

func onlyScalars(r resource.Resources) bool {
	for x := range r.All() {
		if x.Kind != resource.KindScalar {
			return false
		}
	}
	return true
}

// free turns used resources into free ones.
func (a *Agent) free(framework string, r resource.Resources) {
	u := a.editUse(framework)
	u.Used = subtract(u.Used, r)
	a.release(framework, r)
}

func (a *Agent) release(framework string, r resource.Resources) {
	a.tidy(framework)
	if a.overcommitted {
		a.updateFree()
		return
	}
	a.Free = sumOf(a.Free, r.NonShared().Unallocate())
}

// updateFree recomputes what is free. If tasks use more of something than the agent has, for example because it has
// failed, nothing of it is free until enough of them have ended.
func (a *Agent) updateFree() {
	a.Free, a.overcommitted = a.Total, false
	a.take(a.sumToTake(a.Uses))
}

// sumToTake returns the sum of all used and offered resources. Subtracting them from Free one by one would copy Free each time.
// If a part overflows or overlaps, sumToTake subtracts it from Free itself, and leaves it out of the sum.
func (a *Agent) sumToTake(uses []Use) resource.Resources {
	var first, second resource.Resources
	switch len(uses) {
	case 0:
	case 1:
		first, second = uses[0].Used.Unallocate(), uses[0].Offered.Unallocate()
	default:
		first, second = a.sumToTake(uses[:len(uses)/2]), a.sumToTake(uses[len(uses)/2:])
	}
	sum, err := first.Add(second)
	if err != nil || members(sum) != members(first)+members(second) { // an agent can report any use, even the same port twice
		a.take(second)
		return first
	}
	return sum
}

// members counts the members of all ranges and sets.
func members(r resource.Resources) (n uint64) {
	for x := range r.Filter(func(x resource.Resource) bool { return x.Kind != resource.KindScalar }).All() {
		n += x.Ranges.Cardinality() + uint64(len(x.Set))
	}
	return n
}

// subtract subtracts r from resources that must contain it.
func subtract(from, r resource.Resources) resource.Resources {
	if from.Equal(r) { // most offers leave nothing
		return resource.Resources{}
	}
	rest, err := from.Sub(r)
	if err != nil {
		panic("subtract resources: " + err.Error())
	}
	return rest
}
