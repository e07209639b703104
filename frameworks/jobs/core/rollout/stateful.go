package rollout

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// dismissSurplus dismisses the instances with local volumes whose index isn't part of a goal, and returns the others. Scaling down by any
// other rule would make a replacement take the data of another index.
func (ro *Rollouts) dismissSurplus(e *cache.Entry, g goal, all []*job.Instance) []*job.Instance {
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		surplus := i.Index >= g.first+g.count && volume.Stateful(g.version) && e.Anchored(i)
		if surplus {
			ro.cache.Dismiss(i, "the job has enough instances")
		}
		return surplus
	})
}

// makeWay dismisses old instances of a stateful job, as long as more than needed serve. One that is in the way of its replacement has to go
// first, even if the update allows none to be unavailable. But none goes if its replacement couldn't start.
func (ro *Rollouts) makeWay(e *cache.Entry, g goal, old, staying []*job.Instance, needed int) {
	if len(old) == 0 {
		return
	}
	replaced, p := job.IndexesOf(staying), ro.placerWithout(e, g.version, staying)
	crowds := ro.Crowding(e, g.version, old, staying)
	slices.SortStableFunc(old, func(a, b *job.Instance) int { return step.Rank(replaced[a.Index]) - step.Rank(replaced[b.Index]) })
	serving := job.Count(old, (*job.Instance).Serving)
	for _, i := range slices.Backward(old) {
		early := e.Spec().Update.MaxUnavailable == 0 && serving == needed && (i.Reservation != "" || volume.Clash(e.VersionOf(i), g.version) != nil || crowds(i))
		if i.Serving() && serving <= needed && !early {
			continue
		}
		if wanted := i.Index < g.first+g.count || g.version.Spec.Type == job.System; wanted && !replaced[i.Index] && !p.FitsInPlaceOf(i) {
			e.Stall(p.ExplainOnce(i.Index))
			continue
		}
		serving -= step.Rank(i.Serving())
		ro.cache.Dismiss(i, ro.outdated(e, i, g))
	}
	// Instances that have shared a volume must all end before one can start that doesn't share it with them.
	left, _ := job.Split(old, job.Live)
	if vacant := job.FreeIndexes(slices.Concat(staying, left), g.first, g.count-len(staying)-len(left), nil); len(vacant) > 0 && g.version.Spec.Type != job.System {
		ro.unblock(e, g, left, vacant, p)
	}
}

// Crowding returns a function that reports whether an old instance takes the room that its replacement needs on the agent with their local
// volume. None does while another one is being replaced or is ending, because that may make room.
func (ro *Rollouts) Crowding(e *cache.Entry, v *job.Version, old, staying []*job.Instance) func(*job.Instance) bool {
	replaced := job.IndexesOf(staying)
	if len(old) == 0 || !v.Spec.Task.HasVolume(job.Volume.Local) || slices.ContainsFunc(old, func(i *job.Instance) bool { return replaced[i.Index] }) ||
		slices.ContainsFunc(e.Instances, func(i *job.Instance) bool { return !job.Live(i) && !job.OutOfTouch(i) }) {
		return func(*job.Instance) bool { return false }
	}
	now, later := ro.placers.ForDemand(&placement.Demand{Version: v, Peers: staying}, ro.placers.Vacancies(), e.Instances), ro.placerWithout(e, v, staying)
	return func(i *job.Instance) bool {
		return e.Anchored(i) && now.BestFor(i.Index) == nil && later.BestFor(i.Index) != nil
	}
}

// unblock dismisses the old instances that write to a volume of a vacant index.
func (ro *Rollouts) unblock(e *cache.Entry, g goal, old []*job.Instance, vacant []int, p *placement.Placer) {
	wanted := map[fleet.Machine]bool{}
	for _, index := range vacant {
		if _, pins := p.PinsOf(index); p.BestFor(index) != nil {
			wanted[fleet.Machine{}], wanted[cmp.Or(pins...)] = true, true
		}
	}
	for _, i := range old {
		v := volume.Clash(e.VersionOf(i), g.version)
		if v != nil && i.Revision != g.version.Revision && (wanted[ro.fleet.Locate(i.Home())] || !v.Local() && wanted[fleet.Machine{}]) {
			ro.cache.Dismiss(i, ro.outdated(e, i, g))
		}
	}
}

// placerWithout returns a placer for the time when a job has no instances but some peers.
func (ro *Rollouts) placerWithout(e *cache.Entry, v *job.Version, peers []*job.Instance) *placement.Placer {
	sites := ro.placers.Vacancies()
	leaving := job.Without(e.Instances, peers)
	placement.GiveBack(sites, &e.Job, leaving)
	ro.Look(len(leaving))
	return ro.placers.Alone(v, sites, peers, nil)
}

// nextIndexes returns n indexes for new instances of a stateful job. Those come first that have no instance, then those whose instance is
// ending, and then the others.
func (g goal) nextIndexes(group, staying []*job.Instance, n int) []int {
	if n <= 0 {
		return nil
	}
	alive, _ := job.Split(group, job.Live)
	free, present, running := job.FreeIndexes(staying, g.first, g.count-len(staying), nil), job.IndexesOf(group), job.IndexesOf(alive)
	rank := func(index int) int { return step.Rank(present[index]) + step.Rank(running[index]) }
	slices.SortStableFunc(free, func(a, b int) int { return rank(a) - rank(b) })
	return free[:min(n, len(free))]
}
