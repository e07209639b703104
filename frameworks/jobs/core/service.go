package core

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// goal is what some instances should become.
type goal struct {
	version *job.Version
	count   int
	// mixed leaves instances of other versions alone.
	mixed bool
	// first is the lowest index.
	first int
}

// reviewService reviews a service or a system job.
func (c *Core) reviewService(e *entry) {
	d, current, stable := &e.Deployment, e.Current(), e.Version(e.Stable)
	if e.spec().Type == job.System && !c.listed {
		e.Waiting = unlisted
		return
	}
	e.Wanted = c.wanted(e.spec())
	if d.Phase == job.Pending {
		if e.Waiting = c.blocker(e); e.Waiting == "" {
			c.setPhase(e, job.Running, "")
		}
	}
	if e.spec().Type == job.System && e.Wanted == 0 && e.Waiting == "" {
		e.Waiting = c.newPlacer(e.spec(), c.vacancies(), nil).explain()
	}
	switch {
	case d.Phase == job.Pending && (stable == nil || d.Before == 0):
	case d.Phase == job.Pending, d.Phase == job.Failed && !d.Trial && e.canGoBack():
		c.converge(e, e.instances, goal{stable, c.wanted(&stable.Spec), true, 0})
	case d.Trial:
		c.reviewTrial(e)
	default:
		c.activate(e)
		healthy := c.converge(e, e.instances, goal{current, e.Wanted, false, 0})
		left := count(e.instances, func(i *job.Instance) bool {
			return (i.Revision != current.Revision || i.Dismissed) && (live(i) || !unreachable(i))
		})
		if healthy >= e.enough(e.Wanted) && left == 0 {
			e.Stable = current.Number
			c.setPhase(e, job.Succeeded, "")
			c.rebalance(e)
		}
		c.judge(e, healthy, e.Wanted)
	}
}

// wanted returns how many instances a job should have.
func (c *Core) wanted(s *job.Spec) int {
	if s.Type != job.System {
		return c.countOf(s)
	}
	return len(c.newPlacer(s, c.vacancies(), nil).candidates)
}

// enough returns how many instances make a job complete. An agent that never had room for a system job doesn't block its updates.
func (e *entry) enough(wanted int) int {
	if e.spec().Type == job.System && e.Deployment.Before > 0 {
		return min(wanted, e.Deployment.Before)
	}
	return wanted
}

// canGoBack reports whether there is a stable version with other instances than the current one.
func (e *entry) canGoBack() bool {
	stable := e.Version(e.Stable)
	return stable != nil && stable.Revision != e.Current().Revision
}

// trialSize returns how many new instances start before an update is promoted.
func (c *Core) trialSize(s *job.Spec) int {
	if s.Update.Strategy == job.Canary {
		return min(s.Update.Canaries, c.countOf(s))
	}
	return c.countOf(s)
}

// inPlace reports whether the instances on trial replace old ones, because they need their volumes.
func (c *Core) inPlace(e *entry) bool {
	stable := e.Version(e.Stable)
	return clash(stable, e.Current()) != nil && c.heldFromTrial(stable, e.Current()) == nil
}

// heldFromTrial returns a volume that the instances on trial wouldn't get by replacing old ones, because other old ones write to it, too.
// stable can be nil.
func (c *Core) heldFromTrial(stable, next *job.Version) *job.Volume {
	size := c.trialSize(&next.Spec)
	if stable == nil || size == 0 || size >= c.countOf(&stable.Spec) {
		return nil
	}
	return clashAmong(stable, next, func(v job.Volume) bool {
		homes, tried := c.homes[v.Name][next.Spec.Name], map[machine]bool{}
		for index, h := range homes[:min(len(homes), c.countOf(&stable.Spec))] {
			if index < size {
				tried[c.locate(h)] = h != job.Home{}
			} else if tried[c.locate(h)] {
				return true
			}
		}
		return !v.Local()
	})
}

// reviewTrial runs the new version beside the complete old one, or else in place of its first instances.
func (c *Core) reviewTrial(e *entry) {
	current, stable, size := e.Current(), e.Version(e.Stable), c.trialSize(e.spec())
	isTried, replaced := func(i *job.Instance) bool { return i.Revision == current.Revision && i.Trial }, 0
	if c.inPlace(e) {
		isTried, replaced = func(i *job.Instance) bool { return i.Index < size }, size
	}
	tried, rest := split(e.instances, isTried)
	c.converge(e, rest, goal{stable, max(0, c.countOf(&stable.Spec)-replaced), false, replaced})
	healthy := c.converge(e, tried, goal{current, size, false, 0})
	if clash(stable, current) == nil {
		c.watchCrowded(e, rest, tried, size)
	}
	switch {
	case e.Deployment.Phase == job.Failed:
	case healthy < size:
		c.setPhase(e, job.Running, "")
	case e.Deployment.AutoPromote:
		c.promote(e)
	default:
		c.setPhase(e, job.Paused, "")
	}
	c.judge(e, healthy, size)
}

func (c *Core) promote(e *entry) {
	e.Deployment.Trial = false
	c.setPhase(e, job.Running, "")
	c.touch(e)
}

// activate ends the trial of the current version's instances.
func (c *Core) activate(e *entry) {
	for _, i := range e.instances {
		if i.Trial && i.Revision == e.Current().Revision && c.spend(e) {
			c.edit(i)
			i.Trial, i.Standby = false, false
		}
	}
}

// converge moves a group of instances toward a goal, as far as the update's limits allow. It returns how many of those that stay
// have proven healthy.
func (c *Core) converge(e *entry, group []*job.Instance, g goal) (healthy int) {
	u := e.spec().Update
	healthyFor := u.HealthyFor.Value()
	alive, ending := split(group, live)
	old, staying := split(c.dismissSurplus(e, g, slices.Clone(alive)), func(i *job.Instance) bool { return c.outdated(e, i, g) != "" })
	if g.version.Spec.Type == job.System {
		old, staying = c.dismissStrays(g, old), c.dismissStrays(g, staying)
	} else if len(staying) > g.count {
		c.sortByWorth(staying, e.spec())
		for _, i := range staying[g.count:] {
			c.dismiss(i, "the job has enough instances")
		}
		staying = staying[:g.count]
	}
	healthy = count(staying, func(i *job.Instance) bool { return !i.Ready.IsZero() && c.due(e, i.Ready.Add(healthyFor)) })

	c.sortByWorth(old, e.spec())
	needed := e.enough(g.count) - c.maxUnavailable(e, g, old) - healthy
	if stateful(g.version) {
		c.makeWay(e, g, old, staying, needed)
	} else {
		for n, i := range old {
			if n >= needed || !i.Serving() {
				c.dismiss(i, c.outdated(e, i, g))
			}
		}
	}

	missing := g.count - len(staying)
	if g.version.Spec.Type == job.System {
		staying, _ = split(group, func(i *job.Instance) bool { return c.usable(i.Agent) })
		missing = g.count - len(staying)
	} else {
		// What others are killing is replaced at once, unless the job must never have too many instances.
		present := len(alive) + count(ending, func(i *job.Instance) bool { return i.Dismissed || *u.MaxSurge == 0 })
		missing = min(missing, g.count+*u.MaxSurge-present)
	}
	indexes := freeIndexes(staying, g.first, missing, nil)
	if stateful(g.version) {
		indexes = g.nextIndexes(group, staying, missing)
	}
	c.demand(e, &demand{version: g.version, indexes: indexes, peers: staying})
	return healthy
}

// outdated returns why an instance has to be replaced, if it has to.
func (c *Core) outdated(e *entry, i *job.Instance, g goal) string {
	switch {
	case i.Revision != g.version.Revision && !g.mixed:
		return "replaced by another version"
	case c.movesOff(e, i):
		return whyMoved(e, i)
	case c.leaving(i.Agent) && !c.anchored(e, i):
		return "its agent is leaving"
	case i.ID == e.move.instance && !c.due(e, e.move.until):
		return "moved to balance the job"
	case e.inRound(i):
		return "its files have changed"
	}
	return ""
}

// dismissStrays dismisses the instances of a system job on agents where it doesn't belong, and returns the others.
func (c *Core) dismissStrays(g goal, all []*job.Instance) []*job.Instance {
	rules := c.rulesOf(&g.version.Spec)
	return slices.DeleteFunc(all, func(i *job.Instance) bool {
		a := c.agents[i.Agent]
		stray := c.leaving(i.Agent) || a != nil && mismatch(rules, a) != ""
		if stray {
			c.dismiss(i, "its agent is leaving, or no longer matches")
		}
		return stray
	})
}

// sortByWorth puts the instances first that should be kept longest. One that has only just become ready may be about to crash.
func (c *Core) sortByWorth(all []*job.Instance, s *job.Spec) {
	healthyFor, order := s.Update.HealthyFor.Value(), map[string]int{job.Youngest: 1, job.Oldest: -1}[s.KillFirst]
	rank := func(i *job.Instance) int {
		switch {
		case !i.Serving():
			return 2
		case c.now.Sub(i.Ready) < healthyFor:
			return 1
		}
		return 0
	}
	slices.SortStableFunc(all, func(a, b *job.Instance) int {
		return cmp.Or(rank(a)-rank(b), order*a.Launched.Compare(b.Launched), a.Index-b.Index)
	})
}

// freeIndexes returns the n lowest indexes from first on that no instance has, and that aren't done.
func freeIndexes(instances []*job.Instance, first, n int, attempts []byte) (free []int) {
	if n <= 0 {
		return nil
	}
	taken := indexesOf(instances)
	for index := first; len(free) < n; index++ {
		if !taken[index] && (attempts == nil || attempts[index] != job.Done) {
			free = append(free, index)
		}
	}
	return free
}

// judge fails a deployment whose instances fail or don't become healthy, and rolls it back.
func (c *Core) judge(e *entry, healthy, wanted int) {
	d, u := &e.Deployment, e.spec().Update
	if healthy > d.Healthy {
		d.Healthy, d.Progress = healthy, c.now
	}
	var why string
	switch {
	case d.Phase != job.Running:
		return
	case *u.MaxFailures > 0 && d.Failures >= *u.MaxFailures:
		why = "new instances keep failing: " + e.LastFailure.Message
	case healthy < wanted && c.overdue(e, u.Deadline.Value()):
		why = fmt.Sprintf("no progress for %s: %s", u.Deadline, cmp.Or(e.Waiting, e.whyUnhealthy()))
	default:
		return
	}
	back := *u.AutoRollback && e.canGoBack()
	if back && !c.hasRoomFor(e.Version(e.Stable)) { // a rollback adds a copy of that version
		back, why = false, fmt.Sprintf("%s; there is no room to roll back, because a team can have %d MiB of versions", why, maxHistory>>20)
	}
	c.setPhase(e, job.Failed, why)
	c.touch(e)
	if back {
		c.rollBackFailed(e, why)
	}
}

func (c *Core) overdue(e *entry, deadline time.Duration) bool {
	return deadline > 0 && !c.connected.IsZero() && c.due(e, c.connected.Add(deadline)) && c.due(e, e.Deployment.Progress.Add(deadline))
}

// setPhase moves a deployment on.
func (c *Core) setPhase(e *entry, phase job.Phase, message string) {
	d := &e.Deployment
	if d.Phase == phase {
		return
	}
	d.Phase, d.Message, d.Progress = phase, message, c.now
	c.out.Events = append(c.out.Events, job.Event{Time: c.now, Job: e.Name, Deployment: *d})
	c.touchDependents(e)
}
