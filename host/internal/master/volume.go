package master

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// overlap reports whether some of r, which isn't allocated, is among others, which may be.
func overlap(r, others resource.Resources) bool { return !r.Intersect(others.Unallocate()).IsEmpty() }

// held returns the used and offered resources whose name and volume ID match one in r. Adding up everything else could take very
// long, because each role and each offer repeats its resources.
func (a *Agent) held(r resource.Resources) (used, offered resource.Resources) {
	if r.IsEmpty() {
		return r, r
	}
	key := func(x resource.Resource) [2]string {
		if x.IsPersistentVolume() {
			return [2]string{x.Name, x.Disk.Persistence.ID}
		}
		return [2]string{x.Name}
	}
	wanted := map[[2]string]bool{}
	for x := range r.All() {
		wanted[key(x)] = true
	}
	like := func(x resource.Resource) bool { return wanted[key(x)] }
	return resource.Sum(a.Uses, func(u *Use) resource.Resources { return u.Used.Filter(like) }),
		resource.Sum(a.Uses, func(u *Use) resource.Resources { return u.Offered.Filter(like) })
}

// checkCreator checks that nobody creates a volume in somebody else's name. The principal is empty if it isn't known.
func checkCreator(principal string, volumes resource.Resources) error {
	for r := range volumes.All() {
		if p := r.Disk.Persistence; principal != "" && p.Principal != principal {
			return mesosErrorf("Create volume operation has been attempted by principal '%s', but volume '%s' has the principal '%s'",
				principal, p.ID, p.Principal)
		}
	}
	return nil
}

// checkVolumes compares the volumes of a conversion, which aren't allocated, with those that the agent has.
func (a *Agent) checkVolumes(c conversion.Conversion) error {
	old, made := c.From.PersistentVolumes(), c.To.PersistentVolumes()
	switch {
	case old.IsEmpty() && made.IsEmpty():
		return nil
	case !a.reported.Contains(old):
		return mesosErrorf("Persistent volumes not found")
	case !slices.Equal(creators(old), creators(a.reported.Intersect(old))): // policies have decided about those in the call
		return mesosErrorf("Persistent volumes not found")
	}
	if used, _ := a.held(old); !a.Total.Contains(old) || overlap(old, used) {
		return mesosErrorf("Persistent volumes in use")
	}
	return conversion.CheckUnique(a.reported.Minus(old), made)
}

func creators(volumes resource.Resources) (all []string) {
	for r := range volumes.All() {
		all = append(all, r.Disk.Persistence.Principal)
	}
	return all
}

// asCreated returns free resources with the container paths and principals that their volumes were created with. The allocator
// may have those of the last task.
func (a *Agent) asCreated(r resource.Resources) resource.Resources {
	if r.PersistentVolumes().IsEmpty() {
		return r
	}
	return a.Total.Intersect(r)
}

// share gets more copies of shared volumes, for a task. So those in the offers are still there for the next one.
func (x *acceptance) share(volumes resource.Resources) {
	if volumes.IsEmpty() {
		return
	}
	x.left = sumOf(x.left, volumes)
	x.agent.offer(x.f.ID, volumes)
	x.m.updateAllocator(allocator.Allocated{Framework: x.f.ID, Agent: x.agent.ID, Resources: volumes})
}
