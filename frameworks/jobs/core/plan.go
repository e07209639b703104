package core

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// maxListedChanges limits the changes that are listed for one submission. Even a small submission can replace megabytes of stored jobs.
const maxListedChanges = 5000

// Planner says what a submission would do to a state. After each job it calls next, and stops if that returns
// an error.
type Planner func(state *job.State, s job.Submission, next func() error) ([]job.Plan, error)

// Planner returns a function for the agents as they are now. Planning can take long, so the
// function can be called from another goroutine.
func (c *Core) Planner() Planner {
	fill, quota, role := c.Fleet.Snapshot(), c.Quota, c.ReserveIn
	return func(state *job.State, s job.Submission, next func() error) (plans []job.Plan, err error) {
		trial := New(state, "")
		trial.Quota, trial.ReserveIn = quota, role
		fill(trial.Fleet)
		versions, err := trial.prepare(s)
		if err != nil {
			return nil, err
		}
		sites, room, covered := trial.placers.Vacancies(), maxListedChanges, trial.findCovered(versions)
		for _, v := range versions {
			trial.volumes.AssumeUser(state.Job(v.Spec.Name), v)
		}
		for _, v := range versions {
			plan := trial.plan(v, sites)
			plan.Notes = append(plan.Notes, notesOnCovered(covered, plan.Job)...)
			if left := len(plan.Changes) - room; left > 0 {
				plan.Changes = append(plan.Changes[:room:room], fmt.Sprintf("(changes not shown: %d)", left))
			}
			plans, room = append(plans, plan), max(0, room-len(plan.Changes))
			trial.Fleet.TrimPatterns()
			if err := next(); err != nil {
				return nil, err
			}
		}
		return plans, nil
	}
}

// plan plans one job, and takes its room from the sites.
func (c *Core) plan(v *job.Version, sites []*placement.Site) job.Plan {
	s, e := &v.Spec, c.cache.Jobs[v.Spec.Name]
	plan, wanted := job.Plan{Job: s.Name, Networks: s.Task.Networks, Notes: notesOn(v)}, c.Rollouts.Wanted(s)
	if s.Type == job.Batch {
		wanted = s.AtOnce()
	}
	plan.Notes = append(plan.Notes, notesOnPorts(&s.Task, sites)...)
	var kept, old []*job.Instance
	if e != nil {
		plan.Version, plan.Changes = e.Current().Number, job.Diff(e.Current(), v)
		alive, _ := job.Split(e.Instances, job.Live)
		kept, old = job.Split(alive, func(i *job.Instance) bool { return i.Revision == v.Revision && s.Type != job.Batch })
		if batch.Resumes(e, v) {
			plan.Notes = append(plan.Notes, fmt.Sprintf("the %d indexes that have succeeded don't run again", e.LastRun().Succeeded))
		}
		if s.Type == job.Batch && has(e, v) || batch.Reprioritizes(e, v) || batch.Resumes(e, v) && e.LastRun().Phase == job.Running {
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
	if e != nil {
		placement.GiveBack(sites, &e.Job, old)
	}
	if s.Gang {
		plan.Problem = c.planGang(v, sites)
		return plan
	}
	if s.Task.HasVolume(job.Volume.Local) {
		for _, at := range sites { // a new volume goes to an agent that still has room for all of its jobs
			at.Agent.Free = at.Room
		}
	}
	p := c.placers.ForPlan(v, sites, kept)
	defer c.placers.AssumeHomes(p)
	// The instances of a batch job can take turns.
	if left := p.Fill(s, job.FreeIndexes(kept, 0, wanted-plan.Keep, nil)); len(left) > 0 && (s.Type != job.Batch || len(left) == wanted) {
		plan.Problem = fmt.Sprintf("no room for %d of %d instances; %s", len(left), wanted, p.ExplainFor(left[0]))
	} else if s.Type == job.System && wanted == 0 {
		plan.Problem = p.Explain()
	}
	return plan
}

// planGang takes a gang's room from the sites, or says why it can't.
func (c *Core) planGang(v *job.Version, sites []*placement.Site) (problem string) {
	d := &placement.Demand{Version: v, Indexes: job.FreeIndexes(nil, 0, *v.Spec.Count, nil)}
	f := c.placers.Try(d, d.Indexes, sites, nil)
	if len(f.Missing) > 0 {
		return cmp.Or(c.Queue.NeverFits(d), fmt.Sprintf("no room for %d of the gang's %d instances, so it would wait in the queue", len(f.Missing), len(d.Indexes)))
	}
	c.placers.Alone(v, f.Sites, nil, nil).Fill(&v.Spec, d.Indexes)
	return ""
}

// planUpdate says if old instances have to end first, or are in the way.
func (c *Core) planUpdate(plan *job.Plan, v *job.Version, sites []*placement.Site, kept, old []*job.Instance) {
	e, rolling := c.cache.Jobs[plan.Job], v.Spec.Update.Strategy == job.Rolling
	switch gap, held := c.gapOf(e, v, kept, old), c.Rollouts.HeldFromTrial(e.Version(e.Stable), v); {
	case !rolling && held != nil:
		plan.Problem = fmt.Sprintf("no instance can start on trial, because the old ones that stay write to the volume %.100q; "+
			"use a rolling update; %s", held.Name, volume.SharingAdvice)
	case gap != "":
		plan.Notes = append(plan.Notes, gap)
	case v.Spec.Type == job.Service && !v.Spec.Task.Resident():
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
		notes = append(notes, "the job is from an earlier release, so its instances may write to one volume together; that corrupts the files of most databases; if they should, set shared = true in the volume")
	}
	return notes
}

// notesOnPorts names the preferred ports that no agent has.
func notesOnPorts(t *job.Task, sites []*placement.Site) []string {
	var missing []string
	for n, p := range t.Ports {
		need := &fleet.Need{Ports: t.Ports[n : n+1]}
		if p.Prefer != 0 && !slices.ContainsFunc(sites, func(at *placement.Site) bool { return at.Agent.Total.Misses(need) == 0 }) {
			missing = append(missing, strconv.Itoa(p.Prefer))
		}
	}
	if len(missing) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("no agent offers port %.200s, so it gets another number, which `mezzo job run` prints", strings.Join(missing, " or "))}
}

// checkSurge says if there is no room for the instances that an update starts before it stops any.
func (c *Core) checkSurge(v *job.Version, sites []*placement.Site, kept, old []*job.Instance, stopping int) string {
	s := &v.Spec
	extra := c.Rollouts.TrialSize(s)
	if s.Update.Strategy == job.Rolling {
		extra = 1 - s.Update.MaxUnavailable - stopping
	}
	var copies []*placement.Site
	for _, at := range sites {
		copies = append(copies, at.Fork())
	}
	p := c.placers.Alone(v, copies, kept, slices.Concat(kept, old))
	if left := p.Fill(s, job.FreeIndexes(kept, 0, extra, nil)); len(left) > 0 {
		return fmt.Sprintf("no room for %d more during the update (a rolling update with max_unavailable needs none); %s", extra, p.ExplainFor(left[0]))
	}
	return ""
}
