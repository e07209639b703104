package core

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// maxListedChanges limits the changes that are listed for one submission. Even a small submission can replace megabytes of stored jobs.
const maxListedChanges = 5000

// Planner says what a submission would do to a state. After each job it calls next, and stops if that returns
// an error.
type Planner func(state *job.State, s job.Submission, next func() error) ([]job.Plan, error)

// Planner returns a function for the agents as they are now. Planning can take long, so the
// function can be called from another goroutine.
func (c *Core) Planner() Planner {
	agents, region, quota, role := maps.Clone(c.agents), c.region, c.Quota, c.ReserveIn
	for id, a := range agents {
		agents[id] = new(*a)
		agents[id].Draining = c.leaving(id)
	}
	return func(state *job.State, s job.Submission, next func() error) (plans []job.Plan, err error) {
		trial := New(state, "")
		trial.Quota, trial.ReserveIn = quota, role
		trial.agents, trial.region, trial.listed, trial.draining = agents, region, true, true
		trial.indexMachines(sorted(agents))
		versions, err := trial.prepare(s)
		if err != nil {
			return nil, err
		}
		sites, room := trial.vacancies(), maxListedChanges
		for _, v := range versions {
			plan := trial.plan(v, sites)
			if left := len(plan.Changes) - room; left > 0 {
				plan.Changes = append(plan.Changes[:room:room], fmt.Sprintf("(changes not shown: %d)", left))
			}
			plans, room = append(plans, plan), max(0, room-len(plan.Changes))
			trial.patterns.trim(maxPlanned)
			if err := next(); err != nil {
				return nil, err
			}
		}
		return plans, nil
	}
}

// plan plans one job, and takes its room from the sites.
func (c *Core) plan(v *job.Version, sites []*site) job.Plan {
	s, e := &v.Spec, c.jobs[v.Spec.Name]
	plan, wanted := job.Plan{Job: s.Name, Notes: notesOn(v)}, c.wanted(s)
	if s.Type == job.Batch {
		wanted = s.AtOnce()
	}
	var kept, old []*job.Instance
	if e != nil {
		plan.Version, plan.Changes = e.Current().Number, job.Diff(e.Current(), v)
		alive, _ := split(e.instances, live)
		kept, old = split(alive, func(i *job.Instance) bool { return i.Revision == v.Revision && s.Type != job.Batch })
		if e.resumes(v) {
			plan.Notes = append(plan.Notes, fmt.Sprintf("the %d indexes that have succeeded don't run again", e.LastRun().Succeeded))
		}
		if s.Type == job.Batch && e.has(v) || e.resumes(v) && e.LastRun().Phase == job.Running {
			plan.Keep = len(alive)
			return plan
		}
	}
	plan.Keep = min(len(kept), wanted)
	plan.Replace = min(len(old), wanted-plan.Keep)
	plan.Start, plan.Stop = wanted-plan.Keep-plan.Replace, len(kept)+len(old)-plan.Keep-plan.Replace
	if plan.Replace > 0 {
		c.planUpdate(&plan, v, sites, kept, old)
	}
	giveBack(sites, e, old)
	if s.Gang {
		plan.Problem = c.planGang(v, sites)
		return plan
	}
	p := c.placerFor(s, sites, kept, nil, c.claimsOf(v, kept, true))
	// The instances of a batch job can take turns.
	if left := p.fill(s, freeIndexes(kept, 0, wanted-plan.Keep, nil)); len(left) > 0 && (s.Type != job.Batch || len(left) == wanted) {
		plan.Problem = fmt.Sprintf("no room for %d of %d instances; %s", len(left), wanted, p.explainFor(left[0]))
	} else if s.Type == job.System && wanted == 0 {
		plan.Problem = p.explain()
	}
	return plan
}

// planGang takes a gang's room from the sites, or says why it can't.
func (c *Core) planGang(v *job.Version, sites []*site) (problem string) {
	d := &demand{version: v, indexes: freeIndexes(nil, 0, *v.Spec.Count, nil)}
	f := c.try(d, d.indexes, sites, nil)
	if len(f.missing) > 0 {
		return cmp.Or(c.neverFits(d), fmt.Sprintf("no room for %d of the gang's %d instances, so it would wait in the queue", len(f.missing), len(d.indexes)))
	}
	c.placerFor(&v.Spec, f.sites, nil, nil, c.claimsOf(v, nil, true)).fill(&v.Spec, d.indexes)
	return ""
}

// planUpdate says if old instances have to end first, or are in the way.
func (c *Core) planUpdate(plan *job.Plan, v *job.Version, sites []*site, kept, old []*job.Instance) {
	e, rolling := c.jobs[plan.Job], v.Spec.Update.Strategy == job.Rolling
	switch note, held := noteOnClash(e, v, old), c.heldFromTrial(e.Version(e.Stable), v); {
	case !rolling && held != nil:
		plan.Problem = fmt.Sprintf("no instance can start on trial, because the old ones that stay write to the volume %.100q; "+
			"if several instances may do that, set shared = true; if not, use a rolling update", held.Name)
	case note != "":
		plan.Notes = append(plan.Notes, note)
	case v.Spec.Type != job.Service || v.Spec.Task.Resident():
	case rolling && v.Spec.Update.MaxUnavailable == 0 && slices.ContainsFunc(old, c.crowding(e, v, old, kept)):
		plan.Notes = append(plan.Notes, "the old instance stops before the new one starts, because there is no room for both on the agent with their local volume")
	default:
		plan.Problem = c.checkSurge(v, sites, kept, old, plan.Stop)
	}
}

// notesOn returns how a job from an earlier release differs from a new one.
func notesOn(v *job.Version) (notes []string) {
	t := &v.Spec.Task
	if !v.ImageDefaults && t.Image != "" && t.ImageUser == nil && !t.NamesUser() {
		notes = append(notes, "the job is from an earlier release, so it keeps the team's user; for the image's USER, set image_user = true in the task")
	}
	if v.Shares().Peers && t.HasVolume(job.Volume.Exclusive) {
		notes = append(notes, "the job is from an earlier release, so its instances may write to one volume together; if they should, set shared = true in the volume")
	}
	return notes
}

// noteOnClash says if old instances have to end before new ones start.
func noteOnClash(e *entry, v *job.Version, old []*job.Instance) string {
	for _, i := range old {
		volume := clash(e.VersionOf(i), v)
		if volume == nil {
			continue
		}
		note := fmt.Sprintf("the old instance stops before the new one starts, because both write to the volume %.100q, which isn't shared", volume.Name)
		if v.Spec.Update.Strategy != job.Rolling {
			note += "; so the instances on trial take the place of old ones, and get requests"
		}
		return note
	}
	return ""
}

// checkSurge says if there is no room for the instances that an update starts before it stops any.
func (c *Core) checkSurge(v *job.Version, sites []*site, kept, old []*job.Instance, stopping int) string {
	s := &v.Spec
	extra := c.trialSize(s)
	if s.Update.Strategy == job.Rolling {
		extra = 1 - s.Update.MaxUnavailable - stopping
	}
	var copies []*site
	for _, at := range sites {
		copies = append(copies, at.fork())
	}
	p := c.placerFor(s, copies, kept, slices.Concat(kept, old), c.claimsOf(v, kept, true))
	if left := p.fill(s, freeIndexes(kept, 0, extra, nil)); len(left) > 0 {
		return fmt.Sprintf("no room for %d more during the update (a rolling update with max_unavailable needs none); %s", extra, p.explainFor(left[0]))
	}
	return ""
}

// fill takes the room for some indexes, and returns those that don't fit.
func (p *placer) fill(s *job.Spec, indexes []int) (left []int) {
	for _, index := range indexes {
		at := p.bestFor(index)
		if at == nil {
			left = append(left, index)
			continue
		}
		i := &job.Instance{ID: fmt.Sprint("instance ", index), Job: s.Name, Index: index, Phase: job.Starting}
		at.room.take(at.need, i.ID)
		p.occupy(at, i)
	}
	return left
}

// giveBack adds the room of some instances to their sites.
func giveBack(sites []*site, e *entry, instances []*job.Instance) {
	byAgent := map[string]*site{}
	for _, at := range sites {
		byAgent[at.agent.ID] = at
	}
	for _, i := range instances {
		at, s := byAgent[i.Agent], &e.VersionOf(i).Spec
		if at == nil {
			continue
		}
		n := needOf(&s.Task)
		if i.Reservation != "" {
			reserved := Pool{Role: s.ReserveIn, Reservation: i.Reservation}
			own := at.roomIn(reserved)
			*own = at.stock[reserved].Total
			n = n.beyond(own)
		}
		for _, p := range PoolsOf(s) {
			at.roomIn(p).putBack(i, n)
		}
	}
}

func (r *Room) putBack(i *job.Instance, n *need) {
	ports := r.ports.ranges()
	for _, p := range i.PortNumbers() {
		ports = append(ports, resource.Range{Begin: uint64(p), End: uint64(p)})
	}
	ports, err := resource.NewRanges(ports...)
	if err != nil {
		return // the list of agents is older than the instance
	}
	r.ports = newPortSet(ports)
	for at, amount := range n.amounts {
		r.amounts[at] += amount
	}
}
