package volume

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// volumeID names a volume. With job.LocalDriver, the same ID means a different volume on each machine.
type volumeID struct{ driver, name string }

func idOf(v job.Volume) volumeID { return volumeID{v.DriverName(), v.Stem()} }

// writer describes how an instance shares a volume. An instance counts as a writer from its launch until the cluster reports its end.
type writer struct {
	job.Sharing

	shared bool
}

// AddWriter notes the volumes that an instance writes to.
func (vs *Volumes) AddWriter(i *job.Instance, v *job.Version) {
	for _, volume := range v.Spec.Task.Volumes {
		if id := idOf(volume); volume.Written() {
			if vs.writers[id] == nil {
				vs.writers[id] = map[*job.Instance]writer{}
			}
			vs.writers[id][i] = writer{v.Shares(), volume.Shared}
		}
	}
}

// RemoveWriter notes that an instance has ended.
func (vs *Volumes) RemoveWriter(i *job.Instance, t *job.Task) {
	for _, volume := range t.Volumes {
		if delete(vs.writers[idOf(volume)], i); len(vs.writers[idOf(volume)]) == 0 {
			delete(vs.writers, idOf(volume))
		}
	}
}

// admits reports whether w and next may write to a volume at the same time. Set peer if w's instance is live and next
// would run alongside that instance instead of replacing it.
func (w writer) admits(next writer, sameJob, peer bool) bool {
	if !sameJob {
		return w.shared && next.shared || w.Jobs && next.Jobs && peer
	}
	return (w.shared || w.Peers) && next.shared || w.Peers && next.Peers && peer
}

// Clash compares two versions of a job. It returns a volume that their instances can't both write to at the same time, or nil.
func Clash(old, next *job.Version) *job.Volume { return ClashAmong(old, next, Named) }

// ClashAmong is like Clash, but checks only the volumes for which match returns true.
func ClashAmong(old, next *job.Version, match func(job.Volume) bool) *job.Volume {
	for _, v := range next.Spec.Task.Volumes {
		if v.Written() && old.Spec.Task.HasVolume(func(o job.Volume) bool {
			return o.Written() && idOf(o) == idOf(v) && !writer{old.Shares(), o.Shared}.admits(writer{next.Shares(), v.Shared}, true, false)
		}) && match(v) {
			return &v
		}
	}
	return nil
}

// MayWrite reports whether an unreachable instance may still be writing to a volume. If so, the job must wait for the instance.
func (vs *Volumes) MayWrite(i *job.Instance, v *job.Version) bool {
	if vs.fleet.HasSuccessor(i) {
		return false
	}
	return i.Reservation != "" || v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Exclusive() && (o.Local() || !v.Shares().Peers) })
}

// WaitingFor returns advice for the user about an unreachable instance that may still be writing to a volume.
func WaitingFor(i *job.Instance) string {
	if i.Reservation != "" {
		return i.ID + " is unreachable; wait for its agent, or kill it with wipe=true to delete its persistent volumes and start elsewhere"
	}
	return fmt.Sprintf("%s is unreachable, and may still write to its volume; wait for its agent, or make sure that the machine is off, "+
		"and then restore a backup with `mezzo job volume restore`, or go on with EMPTY local volumes: mezzo job abandon %s %.200s", i.ID, i.Job, i.Host)
}
