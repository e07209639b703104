package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// stateful reports whether a version's volumes decide where or when its instances can start. Each then replaces the one with its index.
func stateful(v *job.Version) bool {
	return v.Spec.Task.Resident() || v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Local() || o.Exclusive() })
}

// anchored reports whether an instance would be replaced on its own agent, so that moving it is no use.
func (c *Core) anchored(e *entry, i *job.Instance) bool {
	return i.Reservation != "" || e.spec().Type != job.System && e.TaskOf(i).HasVolume(job.Volume.Local)
}

// watchAnchored says why an instance doesn't leave an agent.
func (c *Core) watchAnchored(e *entry, i *job.Instance) {
	if live(i) && c.leaving(i.Agent) && i.Reservation == "" && c.anchored(e, i) {
		e.stall(fmt.Sprintf("%s stays on %.200s, which is leaving, because its local volume is there; to give up that data and move, run: mezzo job abandon %s %.200[2]s",
			i.ID, i.Host, i.Job))
	}
}

// dismissSurplus dismisses the instances with local volumes whose index isn't part of a goal, and returns the others. Scaling down by any
// other rule would make a replacement take the data of another index.
func (c *Core) dismissSurplus(e *entry, g goal, all []*job.Instance) []*job.Instance {
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		surplus := i.Index >= g.first+g.count && stateful(g.version) && c.anchored(e, i)
		if surplus {
			c.dismiss(i, "the job has enough instances")
		}
		return surplus
	})
}

// makeWay dismisses old instances of a stateful job, as long as more than needed serve. One that is in the way of its replacement has to go
// first, even if the update allows none to be unavailable. But none goes if its replacement couldn't start.
func (c *Core) makeWay(e *entry, g goal, old, staying []*job.Instance, needed int) {
	if len(old) == 0 {
		return
	}
	replaced, p := indexesOf(staying), c.placerWithout(e, g.version, staying)
	crowds := c.crowding(e, g.version, old, staying)
	slices.SortStableFunc(old, func(a, b *job.Instance) int { return rankOf(replaced[a.Index]) - rankOf(replaced[b.Index]) })
	serving := count(old, (*job.Instance).Serving)
	for _, i := range slices.Backward(old) {
		early := e.spec().Update.MaxUnavailable == 0 && serving == needed && (i.Reservation != "" || clash(e.VersionOf(i), g.version) != nil || crowds(i))
		if i.Serving() && serving <= needed && !early {
			continue
		}
		if wanted := i.Index < g.first+g.count || g.version.Spec.Type == job.System; wanted && !replaced[i.Index] && !p.fitsInPlaceOf(i) {
			e.stall(p.explainOnce(i.Index))
			continue
		}
		serving -= rankOf(i.Serving())
		c.dismiss(i, c.outdated(e, i, g))
	}
	// Instances that have shared a volume must all end before one can start that doesn't share it with them.
	left, _ := split(old, live)
	if vacant := freeIndexes(slices.Concat(staying, left), g.first, g.count-len(staying)-len(left), nil); len(vacant) > 0 && g.version.Spec.Type != job.System {
		c.unblock(e, g, left, vacant, p)
	}
}

// crowding returns a function that reports whether an old instance takes the room that its replacement needs on the agent with their local
// volume. None does while another one is being replaced or is ending, because that may make room.
func (c *Core) crowding(e *entry, v *job.Version, old, staying []*job.Instance) func(*job.Instance) bool {
	replaced := indexesOf(staying)
	if len(old) == 0 || !v.Spec.Task.HasVolume(job.Volume.Local) || slices.ContainsFunc(old, func(i *job.Instance) bool { return replaced[i.Index] }) ||
		slices.ContainsFunc(e.instances, func(i *job.Instance) bool { return !live(i) && !unreachable(i) }) {
		return func(*job.Instance) bool { return false }
	}
	now, later := c.placerOf(e, &demand{version: v, peers: staying}, c.vacancies()), c.placerWithout(e, v, staying)
	return func(i *job.Instance) bool {
		return c.anchored(e, i) && now.bestFor(i.Index) == nil && later.bestFor(i.Index) != nil
	}
}

// watchCrowded says if an instance on trial has no room beside the old one with its index.
func (c *Core) watchCrowded(e *entry, old, tried []*job.Instance, size int) {
	started := indexesOf(tried)
	old, _ = split(old, func(i *job.Instance) bool { return i.Index < size && !started[i.Index] })
	crowds := c.crowding(e, e.Current(), old, tried)
	if n := slices.IndexFunc(old, crowds); n >= 0 {
		e.Waiting = fmt.Sprintf("there is no room for an instance on trial beside %s on %.200s, which has its local volume; use a rolling update", old[n].ID, old[n].Host)
	}
}

// unblock dismisses the old instances that write to a volume of a vacant index.
func (c *Core) unblock(e *entry, g goal, old []*job.Instance, vacant []int, p *placer) {
	wanted := map[machine]bool{}
	for _, index := range vacant {
		if _, pins := p.pinsOf(index); p.bestFor(index) != nil {
			wanted[machine{}], wanted[cmp.Or(pins...)] = true, true
		}
	}
	for _, i := range old {
		v := clash(e.VersionOf(i), g.version)
		if v != nil && i.Revision != g.version.Revision && (wanted[c.locate(i.Home())] || !v.Local() && wanted[machine{}]) {
			c.dismiss(i, c.outdated(e, i, g))
		}
	}
}

// placerWithout returns a placer for the time when a job has no instances but some peers.
func (c *Core) placerWithout(e *entry, v *job.Version, peers []*job.Instance) *placer {
	sites := c.vacancies()
	leaving := without(e.instances, peers)
	giveBack(sites, e, leaving)
	c.budget -= len(leaving) / looksPerChange
	return c.placerFor(&v.Spec, sites, peers, nil, c.claimsOf(v, peers, true))
}

// fitsInPlaceOf reports whether an instance can be replaced. That of a system job is on the same agent, which no other needs.
func (p *placer) fitsInPlaceOf(i *job.Instance) bool { return p.system || p.bestFor(i.Index) != nil }

// explainOnce is like explainFor, but answers only the first time.
func (p *placer) explainOnce(index int) string {
	if p.explained {
		return ""
	}
	p.explained = true
	return p.explainFor(index)
}

// nextIndexes returns n indexes for new instances of a stateful job. Those come first that have no instance, then those whose instance is
// ending, and then the others.
func (g goal) nextIndexes(group, staying []*job.Instance, n int) []int {
	if n <= 0 {
		return nil
	}
	alive, _ := split(group, live)
	free, present, running := freeIndexes(staying, g.first, g.count-len(staying), nil), indexesOf(group), indexesOf(alive)
	rank := func(index int) int { return rankOf(present[index]) + rankOf(running[index]) }
	slices.SortStableFunc(free, func(a, b int) int { return rank(a) - rank(b) })
	return free[:min(n, len(free))]
}

func indexesOf(instances []*job.Instance) map[int]bool {
	taken := make(map[int]bool, len(instances))
	for _, i := range instances {
		taken[i.Index] = true
	}
	return taken
}

func rankOf(later bool) int {
	if later {
		return 1
	}
	return 0
}

// without returns the instances that haven't ended, except for some.
func without(all, some []*job.Instance) []*job.Instance {
	skip := make(map[*job.Instance]bool, len(some))
	for _, i := range some {
		skip[i] = true
	}
	rest, _ := split(all, func(i *job.Instance) bool { return i.Phase.Active() && !skip[i] })
	return rest
}
