package volume

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A service holds each volume that one of its instances has written to. Without this hold, another job could take the
// volume while the service's instance is being replaced.

// LoadHolds records the holds of a stored job. Older releases didn't store holds, so it also derives them from the instances.
func (vs *Volumes) LoadHolds(j *job.Job, instances []*job.Instance) {
	for _, h := range j.Holds {
		vs.addHolder(j, h)
	}
	vs.RegainHolds(j, instances)
}

// RegainHolds gives a job without holds those of its live instances. A rollback can keep an instance whose hold was released.
func (vs *Volumes) RegainHolds(j *job.Job, instances []*job.Instance) {
	if !slices.ContainsFunc(j.Versions, func(v *job.Version) bool { return v.Spec.Task.HasVolume(job.Volume.Written) }) {
		return
	}
	for _, i := range instances {
		if job.Live(i) && len(j.Holds) == 0 {
			vs.hold(j, j.TaskOf(i))
		}
	}
}

func (vs *Volumes) addHolder(j *job.Job, h job.Hold) {
	id := volumeID{h.Driver, h.Name}
	vs.holders[id] = step.Union(vs.holders[id], map[string]*job.Job{j.Name: j})
}

func (vs *Volumes) hold(j *job.Job, t *job.Task) {
	for _, v := range t.Volumes {
		h := job.Hold{Driver: v.DriverName(), Name: v.Name, Shared: v.Shared}
		if !v.Written() || v.Anonymous || slices.Contains(j.Holds, h) || !needs(j, h) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(j.Holds), func(o job.Hold) bool { return o.Driver == h.Driver && o.Name == h.Name })
		vs.setHolds(j, append(others, h))
	}
}

// needs reports whether a service still writes to a held volume, or would if its update were rolled back.
func needs(j *job.Job, h job.Hold) bool {
	same := func(v job.Volume) bool { return v.Written() && idOf(v) == volumeID{h.Driver, h.Name} }
	stable := j.Version(j.Stable)
	return j.Spec().Type == job.Service && !j.Stopped && (j.Spec().Task.HasVolume(same) || stable != nil && stable.Spec.Task.HasVolume(same))
}

// ReviewHolds releases the holds that a job no longer needs. Pass true for idle if the job has no instances and wants none.
func (vs *Volumes) ReviewHolds(j *job.Job, idle bool) {
	unneeded := func(h job.Hold) bool { return idle || !needs(j, h) }
	if slices.ContainsFunc(j.Holds, unneeded) {
		vs.setHolds(j, slices.DeleteFunc(slices.Clone(j.Holds), unneeded))
		vs.Records.changed = true
	}
}

func (vs *Volumes) setHolds(j *job.Job, holds []job.Hold) {
	for _, h := range j.Holds {
		id := volumeID{h.Driver, h.Name}
		delete(vs.holders[id], j.Name)
		if len(vs.holders[id]) == 0 {
			delete(vs.holders, id)
		}
	}
	j.Holds = nil // the store decodes an empty value as nil
	for _, h := range holds {
		j.Holds = append(j.Holds, h)
		vs.addHolder(j, h)
	}
}

func (vs *Volumes) findHolders(cl *Claim, v *job.Version) {
	id := idOf(cl.Volume)
	for _, j := range step.Sorted(vs.holders[id]) {
		shared := cl.Shared && slices.Contains(j.Holds, job.Hold{Driver: id.driver, Name: id.name, Shared: true})
		if j.Name == cl.job || shared || j.Shares().Jobs && v.Shares().Jobs {
			continue
		}
		if !cl.Local() {
			cl.holders[fleet.Machine{}] = j.Name
			continue
		}
		homes := vs.homes[cl.Stem()][j.Name]
		vs.Look(len(homes))
		for _, h := range homes[:min(len(homes), max(j.Wanted, 1))] {
			if h != (job.Home{}) {
				cl.holders[vs.fleet.Locate(h)] = j.Name
			}
		}
	}
}

func (cl *Claim) heldBy(holder string) string {
	return fmt.Sprintf("%s writes to the volume %.100q, and keeps it until it's stopped; for separate data, give this job's volume another name",
		holder, cl.Name)
}

// Rival returns a message if a version can't start because another service holds one of its volumes. Otherwise, it returns "".
func (vs *Volumes) Rival(v *job.Version) string {
	if !v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Written() && len(vs.holders[idOf(o)]) > 0 }) {
		return ""
	}
	for _, cl := range vs.ClaimsOf(v, nil, true) {
		pins := cl.Pins(0)
		if len(pins) == 0 {
			pins = []fleet.Machine{{}}
		}
		if !slices.ContainsFunc(pins, func(m fleet.Machine) bool { return cl.holder(m) == "" }) {
			return cl.heldBy(cl.holder(pins[0]))
		}
	}
	return ""
}
