package rollout

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// TrialSize returns how many new instances start before an update is promoted.
func (ro *Rollouts) TrialSize(s *job.Spec) int {
	if s.Update.Strategy == job.Canary {
		return min(s.Update.Canaries, ro.cache.CountOf(s))
	}
	return ro.cache.CountOf(s)
}

// InPlace reports whether trial instances must replace old instances, because old and new instances need the same volumes or names.
func (ro *Rollouts) InPlace(e *cache.Entry) bool {
	stable := e.Version(e.Stable)
	handsOver := ro.volumes.Records.FindAwaiting(func(h *job.Handover) bool { return h.Job == e.Name }) != nil
	return (volume.Clash(stable, e.Current()) != nil || e.Spec().NamesMembers() || handsOver) && ro.HeldFromTrial(stable, e.Current()) == nil
}

// HeldFromTrial returns a volume that an update's trial instances (such as canaries) can't use, because old instances
// that they don't replace also write to it. It returns nil if there is no such volume. The stable version can be nil.
func (ro *Rollouts) HeldFromTrial(stable, next *job.Version) *job.Volume {
	size := ro.TrialSize(&next.Spec)
	if stable == nil || size == 0 || size >= ro.cache.CountOf(&stable.Spec) {
		return nil
	}
	return volume.ClashAmong(stable, next, func(v job.Volume) bool {
		if v.Anonymous { // each index has its own volume
			return false
		}
		homes, tried := ro.volumes.HomesOf(v.Name, next.Spec.Name), map[fleet.Machine]bool{}
		for index, h := range homes[:min(len(homes), ro.cache.CountOf(&stable.Spec))] {
			if index < size {
				tried[ro.fleet.Locate(h)] = h != job.Home{}
			} else if tried[ro.fleet.Locate(h)] {
				return true
			}
		}
		return !v.Local()
	})
}

// reviewTrial runs the trial instances alongside the old ones. If InPlace is true, the trial takes over the lowest indexes instead.
func (ro *Rollouts) reviewTrial(e *cache.Entry) {
	current, stable, size := e.Current(), e.Version(e.Stable), ro.TrialSize(e.Spec())
	isTried, replaced := func(i *job.Instance) bool { return i.Revision == current.Revision && i.Trial }, 0
	if ro.InPlace(e) {
		isTried, replaced = func(i *job.Instance) bool { return i.Index < size }, size
	}
	tried, rest := job.Split(e.Instances, isTried)
	ro.converge(e, rest, goal{version: stable, count: max(0, ro.cache.CountOf(&stable.Spec)-replaced), first: replaced})
	healthy := ro.converge(e, tried, goal{version: current, count: size})
	if volume.Clash(stable, current) == nil {
		ro.watchCrowded(e, rest, tried, size)
	}
	switch {
	case e.Deployment.Phase == job.Failed:
	case healthy < size:
		ro.SetPhase(e, job.Running, "")
	case e.Deployment.AutoPromote:
		ro.Promote(e)
	default:
		ro.SetPhase(e, job.Paused, "")
	}
	ro.judge(e, healthy, size)
}

// Promote ends the trial of an update.
func (ro *Rollouts) Promote(e *cache.Entry) {
	e.Deployment.Trial = false
	ro.SetPhase(e, job.Running, "")
	ro.cache.Touch(e)
}

func (ro *Rollouts) activate(e *cache.Entry) {
	for _, i := range e.Instances {
		if i.Trial && i.Revision == e.Current().Revision && ro.cache.Spend(e) {
			ro.cache.Edit(i)
			i.Trial, i.Standby = false, false
		}
	}
}

// watchCrowded sets e.Waiting if a trial instance has no room alongside the old instance with the same index.
func (ro *Rollouts) watchCrowded(e *cache.Entry, old, tried []*job.Instance, size int) {
	started := job.IndexesOf(tried)
	old, _ = job.Split(old, func(i *job.Instance) bool { return i.Index < size && !started[i.Index] })
	crowds := ro.Crowding(e, e.Current(), old, tried)
	if n := slices.IndexFunc(old, crowds); n >= 0 {
		e.Waiting = fmt.Sprintf("there is no room for an instance on trial beside %s on %.200s, which has its local volume; use a rolling update", old[n].ID, old[n].Host)
	}
}
