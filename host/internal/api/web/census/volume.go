package census

import "github.com/mezzo-cluster/mezzo/sdk/resource"

// volume identifies a shared volume.
type volume struct {
	agent, provider, role, id string
	size                      resource.Scalar
}

// Volumes counts the copies of shared volumes. Each task and each offer has its own copy, but all are the same disk space. The zero value
// is empty.
type Volumes struct{ copies map[volume]int }

// repeats adds a copy of a resource, or removes one if times is -1. It reports whether the resource is a shared volume with other copies.
func (v *Volumes) repeats(agent string, r resource.Resource, times int) bool {
	if !r.Shared {
		return false
	}
	if v.copies == nil {
		v.copies = map[volume]int{}
	}
	key := volume{agent, r.Provider, r.ReservationRole(), r.Disk.Persistence.ID, r.Scalar}
	before := v.copies[key]
	count(v.copies, key, times)
	return min(before, before+times) > 0
}

// Add adds a task's shared volumes, or removes them if times is -1. It returns the task's resources, minus the volumes that other tasks also use.
func (v *Volumes) Add(t *Task, times int) Amounts {
	has := t.Has
	for r := range t.Resources.Shared().SharedOnce().All() {
		if v.repeats(t.Agent, r, times) {
			has[disk] -= r.Scalar
		}
	}
	return has
}
