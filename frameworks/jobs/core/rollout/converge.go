package rollout

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type goal struct {
	version *job.Version
	count   int
	// mixed is set if instances of other versions may keep running.
	mixed bool
	first int
	// misfits are replaced because their agents no longer match.
	misfits []*job.Instance
}

// converge moves a group of instances toward a goal, as far as the update's limits allow. It returns how many of the
// remaining instances have proven healthy.
func (ro *Rollouts) converge(e *cache.Entry, group []*job.Instance, g goal) (healthy int) {
	u := e.Spec().Update
	healthyFor := u.HealthyFor.Value()
	if g.version.Spec.Type == job.System {
		kept := ro.keptStrays(e, g, group)
		group, _ = job.Split(group, func(i *job.Instance) bool { return !slices.Contains(kept, i) })
	}
	alive, ending := job.Split(group, job.Live)
	old, staying := ro.splitOutdated(e, &g, alive)
	proven, _ := job.Split(staying, func(i *job.Instance) bool { return !i.Ready.IsZero() && ro.cache.Due(e, i.Ready.Add(healthyFor)) })
	finished := g.finished(e, staying, ending)
	healthy = len(proven) + job.Count(finished, succeeded)
	if g.version.Spec.Type == job.System && *u.MaxSurge > 0 && !volume.Stateful(g.version) {
		ro.replaceBeside(e, g, old, proven, slices.Concat(staying, ending))
		return healthy
	}

	ro.sortByWorth(old, e.Spec(), job.IndexesOf(proven))
	needed := enough(e, g.count) - ro.maxUnavailable(e, g, old) - healthy
	if g.byIndex(e) {
		ro.makeWay(e, g, old, staying, needed)
	} else {
		for n, i := range old {
			if n >= enough(e, g.count)-healthy || !i.Serving() {
				ro.cache.Dismiss(i, ro.outdated(e, i, g))
			} else if n >= needed {
				ro.stopFirst(e, i, g, staying)
			}
		}
	}

	missing, peers := g.count-len(staying)-len(finished), staying
	if g.version.Spec.Type == job.System {
		peers = group // include instances on agents listed as unusable, because such an agent may send offers before the list is updated
		staying, _ = job.Split(group, func(i *job.Instance) bool { return ro.fleet.Usable(i.Agent) })
		missing = g.count - len(staying)
	} else {
		// If someone else is killing an instance, replace it at once. But if max_surge is 0, wait until it has ended.
		present := len(alive) + job.Count(ending, func(i *job.Instance) bool { return i.Dismissed || *u.MaxSurge == 0 })
		missing = min(missing, g.count+*u.MaxSurge-present)
	}
	indexes := job.FreeIndexes(slices.Concat(staying, finished), g.first, missing, nil)
	if g.byIndex(e) {
		indexes = g.nextIndexes(group, slices.Concat(staying, finished), missing)
	}
	if e.Spec().AtMostOne {
		indexes = ro.vacant(e, g, indexes)
	} else if g.version.Spec.NamesMembers() {
		indexes = withoutTaken(indexes, group)
	}
	ro.queue.Request(e, &placement.Demand{Version: g.version, Indexes: indexes, Peers: peers})
	return healthy
}

// splitOutdated returns the instances that have to be replaced and those that stay, and sets g.misfits. It dismisses the rest.
func (ro *Rollouts) splitOutdated(e *cache.Entry, g *goal, alive []*job.Instance) (old, staying []*job.Instance) {
	old, staying = job.Split(ro.dismissSurplus(e, *g, slices.Clone(alive)), func(i *job.Instance) bool { return ro.outdated(e, i, *g) != "" })
	if g.version.Spec.Type == job.System {
		return ro.dismissStrays(*g, old), ro.dismissTwins(ro.dismissStrays(*g, staying))
	}
	if g.misfits = ro.movingMisfits(e, *g, staying); len(g.misfits) > 0 {
		old, staying = slices.Concat(old, g.misfits), job.Without(staying, g.misfits)
	}
	if len(staying) > g.count {
		ro.sortByWorth(staying, e.Spec(), nil)
		for _, i := range staying[g.count:] {
			ro.cache.Dismiss(i, "the job has enough instances")
		}
		staying = staying[:g.count]
	}
	return old, staying
}

// replaceBeside starts a system job's new instances alongside the old ones. Each old instance serves until a new instance on its
// agent has proven healthy. The "others" argument lists the up-to-date and ending instances, whose agents get no new instance.
func (ro *Rollouts) replaceBeside(e *cache.Entry, g goal, old, proven, others []*job.Instance) {
	replaced := map[string]bool{}
	for _, i := range proven {
		replaced[i.Agent] = true
	}
	for _, i := range old {
		if replaced[i.Agent] || !i.Serving() {
			ro.cache.Dismiss(i, ro.outdated(e, i, g))
		}
	}
	counted, _ := job.Split(others, func(i *job.Instance) bool { return ro.fleet.Usable(i.Agent) })
	indexes := job.FreeIndexes(counted, g.first, g.count-len(counted), nil)
	ro.queue.Request(e, &placement.Demand{Version: g.version, Indexes: indexes, Peers: others})
}

// outdated returns why an instance has to be replaced, or "".
func (ro *Rollouts) outdated(e *cache.Entry, i *job.Instance, g goal) string {
	switch {
	case i.Revision != g.version.Revision && !g.mixed:
		return "replaced by another version"
	case ro.movesOff(e, i):
		return whyMoved(e, i)
	case ro.fleet.Leaving(i.Agent) && !e.Anchored(i):
		return "its agent is leaving"
	case i.ID == e.Move.Instance && !ro.cache.Due(e, e.Move.Until):
		return "moved to balance the job"
	case inRound(e, i):
		return "its files have changed"
	case slices.Contains(g.misfits, i):
		return "its agent no longer matches the job's constraints"
	}
	return ""
}

// dismissStrays dismisses a system job's instances on agents that are leaving or no longer match, and returns the rest.
func (ro *Rollouts) dismissStrays(g goal, all []*job.Instance) []*job.Instance {
	rules := ro.fleet.RulesOf(&g.version.Spec)
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		a := ro.fleet.Agents[i.Agent]
		stray := ro.fleet.Leaving(i.Agent) || a != nil && fleet.Mismatch(rules, a) != ""
		if stray {
			ro.cache.Dismiss(i, "its agent is leaving, or no longer matches")
		}
		return stray
	})
}

// dismissTwins dismisses a system job's duplicate instances, keeping one per agent and revision. Mezzo 0.2.0 could start duplicates.
func (ro *Rollouts) dismissTwins(all []*job.Instance) []*job.Instance {
	type place struct {
		agent    string
		revision int
	}
	taken := map[place]bool{}
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		at := place{i.Agent, i.Revision}
		twin := taken[at]
		if taken[at] = true; twin {
			ro.cache.Dismiss(i, "its agent has another instance")
		}
		return twin
	})
}

// sortByWorth puts the instances that are most worth keeping first. A newly ready instance is worth less, because it may be about
// to crash. In a tie, an instance that already has a replacement goes last, because its index stays reachable without it.
func (ro *Rollouts) sortByWorth(all []*job.Instance, s *job.Spec, replaced map[int]bool) {
	healthyFor, order := s.Update.HealthyFor.Value(), map[string]int{job.Youngest: 1, job.Oldest: -1}[s.KillFirst]
	rank := func(i *job.Instance) int {
		switch {
		case !i.Serving():
			return 2
		case ro.Now.Sub(i.Ready) < healthyFor:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b *job.Instance) int {
		spare := step.Rank(replaced[a.Index]) - step.Rank(replaced[b.Index])
		return cmp.Or(rank(a)-rank(b), order*a.Launched.Compare(b.Launched), spare, a.Index-b.Index)
	})
}

// rebalance moves a healthy service's worst-placed instance. Each move improves the overall placement, so the moves eventually stop.
func (ro *Rollouts) rebalance(e *cache.Entry) {
	if !e.Spec().Rebalance || len(e.Instances) != e.Wanted || e.Spec().Task.HasVolume(job.Volume.Local) {
		return
	}
	p := ro.placers.ForSpec(e.Spec(), ro.placers.Vacancies(), e.Instances)
	if from, to := p.BestMove(e.Spec().Update.MaxUnavailable == 0); to != "" {
		there, _ := job.Split(e.Instances, func(i *job.Instance) bool { return i.Agent == from })
		e.Move = cache.Move{Instance: there[len(there)-1].ID, Agent: to, Until: ro.Now.Add(max(e.Spec().Update.Deadline.Value(), step.Patience))}
		ro.cache.Touch(e)
	}
}

// dismissSurplus dismisses the instances whose index is too high for the goal, and returns the rest. It applies only to jobs
// where removing a lower index would do harm. If members have numbered DNS names, it would leave a gap in the names. With local
// volumes, a replacement would get another index's data. With at_most_one, a replacement would start while its predecessor runs.
func (ro *Rollouts) dismissSurplus(e *cache.Entry, g goal, all []*job.Instance) []*job.Instance {
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		surplus := i.Index >= g.first+g.count &&
			(e.Spec().AtMostOne || volume.Stateful(g.version) && e.Anchored(i) || g.namesMember(e, i))
		if surplus {
			ro.cache.Dismiss(i, "the job has enough instances")
		}
		return surplus
	})
}

// makeWay dismisses a stateful job's old instances until only the needed number are serving. An instance that blocks its own
// replacement is dismissed first, even if max_unavailable is 0. No instance is dismissed if its replacement couldn't start.
func (ro *Rollouts) makeWay(e *cache.Entry, g goal, old, staying []*job.Instance, needed int) {
	if len(old) == 0 {
		return
	}
	replaced, p := job.IndexesOf(staying), ro.placerWithout(e, g.version, staying)
	crowds := ro.Crowding(e, g.version, old, staying)
	slices.SortStableFunc(old, func(a, b *job.Instance) int { return step.Rank(replaced[a.Index]) - step.Rank(replaced[b.Index]) })
	serving := job.Count(old, (*job.Instance).Serving)
	for _, i := range slices.Backward(old) {
		excludes := excludesReplacement(e, i, g) || ro.volumes.Records.HandsOver(i)
		early := e.Spec().Update.MaxUnavailable == 0 && serving == needed && (excludes || crowds(i))
		if i.Serving() && serving <= needed && !early || !replaced[i.Index] && ro.awaitedPeer(e, i) >= 0 {
			continue
		}
		wanted := i.Index < g.first+g.count || g.version.Spec.Type == job.System
		if ro.awaitsSpare(e, i) {
			continue
		}
		if wanted && !replaced[i.Index] && !p.FitsInPlaceOf(i) {
			e.Stall(p.ExplainOnce(i.Index))
			continue
		}
		serving -= step.Rank(i.Serving())
		if wanted && !slices.ContainsFunc(staying, func(next *job.Instance) bool { return next.Index == i.Index && next.Phase == job.Running }) {
			ro.stopFirst(e, i, g, staying)
		} else {
			ro.cache.Dismiss(i, ro.outdated(e, i, g))
		}
	}
	// If old instances share a volume that the new version doesn't share, they must all end before a new instance can start.
	left, _ := job.Split(old, job.Live)
	if vacant := job.FreeIndexes(slices.Concat(staying, left), g.first, g.count-len(staying)-len(left), nil); len(vacant) > 0 && g.version.Spec.Type != job.System {
		ro.unblock(e, g, left, staying, vacant, p)
	}
}

// stopFirst dismisses an old instance whose replacement isn't running yet. If the old instance is running, it's kept
// until the replacement's agent has pulled the new images. The "staying" argument lists the new version's instances.
func (ro *Rollouts) stopFirst(e *cache.Entry, i *job.Instance, g goal, staying []*job.Instance) {
	if ro.awaitsSpare(e, i) {
		return
	}
	var tasks []*job.Task
	if i.Phase == job.Running && i.Revision != g.version.Revision && !g.mixed {
		tasks = withNewImages(e.TaskOf(i), &g.version.Spec.Task)
	}
	if len(tasks) == 0 || ro.queue.Pulls.Ensure(e, g.version, tasks, ro.nextAgent(e, i, g, staying)) {
		ro.cache.Dismiss(i, ro.outdated(e, i, g))
	}
}

// awaitsSpare reports whether an instance must keep running, because its agent isn't ready to hand over its files yet.
func (ro *Rollouts) awaitsSpare(e *cache.Entry, i *job.Instance) bool {
	r := ro.volumes.Records.Unsecured(i)
	if r != nil {
		e.Stall(r.HandoverStatus())
	}
	return r != nil
}

// withNewImages returns the tasks in the next version that use a new image, or that force a pull.
func withNewImages(old, next *job.Task) []*job.Task {
	return slices.DeleteFunc(next.WithImages(), func(t *job.Task) bool {
		return !t.MayRefresh() && slices.ContainsFunc(old.WithImages(), func(o *job.Task) bool { return o.ExactImage() == t.ExactImage() })
	})
}

// nextAgent picks the agent for an instance's replacement. It prefers the instance's own agent, where room is about to become free.
func (ro *Rollouts) nextAgent(e *cache.Entry, i *job.Instance, g goal, staying []*job.Instance) string {
	s := &g.version.Spec
	known := append([]string{i.Agent}, slices.Sorted(maps.Keys(ro.queue.Pulls.Agents(e)))...) // prefer agents that needn't pull again
	for _, agent := range known {
		if s.Type == job.System || ro.fleet.Usable(agent) && fleet.Mismatch(ro.fleet.RulesOf(s), ro.fleet.Agents[agent]) == "" {
			return agent
		}
	}
	if at := ro.placerWithout(e, g.version, staying).BestFor(i.Index); at != nil {
		return at.Agent.ID
	}
	return i.Agent
}

// excludesReplacement reports whether an instance must end before its replacement starts, however much room there is.
func excludesReplacement(e *cache.Entry, i *job.Instance, g goal) bool {
	return e.Spec().AtMostOne || g.version.Spec.NamesMembers() || i.Reservation != "" || volume.Clash(e.VersionOf(i), g.version) != nil
}

// Crowding returns a predicate that reports whether an old instance takes up the room that its replacement needs. That
// can happen when a local volume ties both instances to the same agent. The predicate is always false while one of the
// job's instances is ending or being replaced, because that may still free some room.
func (ro *Rollouts) Crowding(e *cache.Entry, v *job.Version, old, staying []*job.Instance) func(*job.Instance) bool {
	replaced := job.IndexesOf(staying)
	if len(old) == 0 || !v.Spec.Task.HasVolume(job.Volume.Local) || slices.ContainsFunc(old, func(i *job.Instance) bool { return replaced[i.Index] }) ||
		slices.ContainsFunc(e.Instances, func(i *job.Instance) bool { return !job.Live(i) && !job.OutOfTouch(i) }) {
		return func(*job.Instance) bool { return false }
	}
	now, later := ro.placers.ForDemand(&placement.Demand{Version: v, Peers: staying}, ro.placers.Vacancies(), e.Instances).Trusting(), ro.placerWithout(e, v, staying)
	return func(i *job.Instance) bool {
		return e.Anchored(i) && now.BestFor(i.Index) == nil && later.BestFor(i.Index) != nil
	}
}

// unblock dismisses old instances that keep a vacant index from starting, because they still write to a volume that the index needs.
func (ro *Rollouts) unblock(e *cache.Entry, g goal, old, staying []*job.Instance, vacant []int, p *placement.Placer) {
	wanted := map[fleet.Machine]bool{}
	for _, index := range vacant {
		if _, pins := p.PinsOf(index); p.BestFor(index) != nil {
			wanted[fleet.Machine{}], wanted[cmp.Or(pins...)] = true, true
		}
	}
	for _, i := range old {
		v := volume.ClashAmong(e.VersionOf(i), g.version, func(v job.Volume) bool { return !v.Anonymous })
		if v != nil && i.Revision != g.version.Revision && (wanted[ro.fleet.Locate(i.Home())] || !v.Local() && wanted[fleet.Machine{}]) {
			ro.stopFirst(e, i, g, staying)
		}
	}
}

// placerWithout returns a placer that acts as if all of the job's instances had ended, except for the given peers.
func (ro *Rollouts) placerWithout(e *cache.Entry, v *job.Version, peers []*job.Instance) *placement.Placer {
	sites := ro.placers.Vacancies()
	leaving := job.Without(e.Instances, peers)
	placement.GiveBack(sites, &e.Job, leaving)
	ro.Look(len(leaving))
	return ro.placers.Alone(v, sites, peers, nil)
}

// nextIndexes returns n indexes for new instances of a stateful job. It prefers indexes without an instance, then
// indexes whose instance is ending, and then the rest.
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
