package rollout

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A misfit is an instance whose agent has changed its attributes, and now breaks one of the job's constraints. Unlike an instance
// on a drained agent, it has no deadline: it keeps running until it can be replaced.

// misfits returns the misfits among a job's instances that should leave now.
func (ro *Rollouts) misfits(e *cache.Entry, g goal, instances []*job.Instance) (found []*job.Instance) {
	constraints := ro.fleet.ConstraintsOf(&g.version.Spec)
	if len(constraints) == 0 {
		return nil
	}
	for _, i := range instances {
		if a := ro.fleet.Agents[i.Agent]; a != nil && i.Revision == g.version.Revision {
			if why, leave := fleet.Misfit(constraints, a); why != "" && ro.cache.Due(e, leave) {
				found = append(found, i)
			}
		}
	}
	return found
}

// movingMisfits returns the misfits among a service's instances that are replaced now: those whose replacements have been
// launched, and one more if there is room for it.
func (ro *Rollouts) movingMisfits(e *cache.Entry, g goal, instances []*job.Instance) (moving []*job.Instance) {
	misfits := ro.misfits(e, g, instances)
	if len(misfits) == 0 {
		return nil
	}
	replaced := job.IndexesOf(job.Without(instances, misfits))
	slices.SortStableFunc(misfits, func(a, b *job.Instance) int { return step.Rank(replaced[b.Index]) - step.Rank(replaced[a.Index]) })
	tied, free := job.Split(misfits, e.Anchored)
	if len(tied) > 0 {
		ro.keepMisfit(e, g, tied[0], tiedByVolume)
	}
	surplus := len(instances) - g.count
	switch {
	case surplus >= len(free):
		return free
	case surplus < 0: // the missing instances get the room first
		return nil
	}
	moving, next, peers := free[:surplus], free[surplus], job.Without(instances, free)
	if job.Count(peers, (*job.Instance).Serving) < len(peers) { // the list of agents may still show the last replacement's room as free
		ro.keepMisfit(e, g, next, "another instance isn't ready")
		return moving
	}
	p := ro.placerWithout(e, g.version, peers)
	if p.BestFor(next.Index) != nil {
		return append(moving, next)
	}
	ro.keepMisfit(e, g, next, "it has nowhere to go: "+p.ExplainFor(next.Index))
	return moving
}

// keptStrays returns the instances of a system job that keep running, although the job wouldn't start on their agents anymore.
// A misfit is kept until the job serves on an agent that matches.
func (ro *Rollouts) keptStrays(e *cache.Entry, g goal, instances []*job.Instance) []*job.Instance {
	rules := ro.fleet.RulesOf(&g.version.Spec)
	strays, others := job.Split(instances, func(i *job.Instance) bool {
		a := ro.fleet.Agents[i.Agent]
		return job.Live(i) && i.Revision == g.version.Revision && a != nil && !ro.fleet.Leaving(a.ID) && fleet.Mismatch(rules, a) != ""
	})
	var leaving []*job.Instance
	for _, i := range ro.misfits(e, g, strays) {
		switch {
		case e.Anchored(i):
			ro.keepMisfit(e, g, i, tiedByVolume)
		case !slices.ContainsFunc(others, (*job.Instance).Serving):
			ro.keepMisfit(e, g, i, "no instance serves on another agent")
		default:
			leaving = append(leaving, i)
		}
	}
	return job.Without(strays, leaving)
}

const tiedByVolume = "its volume is there"

// keepMisfit says in the job's status why a misfit stays.
func (ro *Rollouts) keepMisfit(e *cache.Entry, g goal, i *job.Instance, because string) {
	why, _ := fleet.Misfit(ro.fleet.ConstraintsOf(&g.version.Spec), ro.fleet.Agents[i.Agent])
	e.Stall(fmt.Sprintf("instance %d keeps running on %.200s, which is now an agent %s, because %s", i.Index, i.Host, why, because))
}
