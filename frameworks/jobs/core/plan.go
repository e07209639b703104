package core

import (
	"fmt"
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// maxListedChanges limits the changes that are listed for one submission. Even a small submission can replace megabytes of stored jobs.
const maxListedChanges = 5000

// Planner says what a submission would do to a state. After each job it calls next, where slow means the same as Output.Slow.
// If next returns an error, planning stops.
type Planner func(state *job.State, s job.Submission, next func(slow bool) error) ([]job.Plan, error)

// Planner returns a function for the agents as they are now. Planning can take long, so the
// function can be called from another goroutine.
func (c *Core) Planner() Planner {
	agents, region := maps.Clone(c.agents), c.region
	for id, a := range agents {
		agents[id] = new(*a)
		agents[id].Draining = c.leaving(id)
	}
	return func(state *job.State, s job.Submission, next func(bool) error) (plans []job.Plan, err error) {
		trial := New(state, "")
		trial.agents, trial.region, trial.listed, trial.draining = agents, region, true, true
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
			if err := next(trial.wasSlow()); err != nil {
				return nil, err
			}
		}
		return plans, nil
	}
}

// plan plans one job, and takes its room from the sites.
func (c *Core) plan(v *job.Version, sites []*site) job.Plan {
	s, e := &v.Spec, c.jobs[v.Spec.Name]
	plan, wanted := job.Plan{Job: s.Name}, c.wanted(s)
	if t := &s.Task; !v.ImageDefaults && t.Image != "" && t.ImageUser == nil && !t.NamesUser() {
		plan.Notes = append(plan.Notes, "the job is from an earlier release, so it keeps the team's user; for the image's USER, set image_user = true in the task")
	}
	var kept, old []*job.Instance
	if e != nil {
		plan.Version, plan.Changes = e.Current().Number, job.Diff(e.Current(), v)
		alive, _ := split(e.instances, live)
		kept, old = split(alive, func(i *job.Instance) bool { return i.Revision == v.Revision && s.Type != job.Batch })
		if s.Type == job.Batch && e.has(v) {
			plan.Keep = len(alive)
			return plan
		}
	}
	plan.Keep = min(len(kept), wanted)
	plan.Replace = min(len(old), wanted-plan.Keep)
	plan.Start, plan.Stop = wanted-plan.Keep-plan.Replace, len(kept)+len(old)-plan.Keep-plan.Replace
	if plan.Replace > 0 && s.Type == job.Service {
		plan.Problem = c.checkSurge(s, sites, kept, plan.Stop)
	}
	giveBack(sites, e, old)
	p := c.newPlacer(s, sites, kept)
	if left := p.fill(wanted - plan.Keep); left > 0 && (s.Type != job.Batch || left == wanted) { // those of a batch job can take turns
		plan.Problem = fmt.Sprintf("no room for %d of %d instances; %s", left, wanted, p.explain())
	} else if s.Type == job.System && wanted == 0 {
		plan.Problem = p.explain()
	}
	return plan
}

// checkSurge says if there is no room for the instances that an update starts before it stops any.
func (c *Core) checkSurge(s *job.Spec, sites []*site, kept []*job.Instance, stopping int) string {
	extra := trialSize(s)
	if s.Update.Strategy == job.Rolling {
		extra = 1 - s.Update.MaxUnavailable - stopping
	}
	var copies []*site
	for _, at := range sites {
		copies = append(copies, new(*at))
	}
	if p := c.newPlacer(s, copies, kept); p.fill(extra) > 0 {
		return fmt.Sprintf("no room for %d more during the update (a rolling update with max_unavailable needs none); %s", extra, p.explain())
	}
	return ""
}

// fill takes the room for n instances, and returns how many don't fit.
func (p *placer) fill(n int) int {
	for ; n > 0; n-- {
		at := p.best()
		if at == nil {
			break
		}
		at.room.take(p.need, fmt.Sprint(n))
		p.occupy(at)
	}
	return n
}

// giveBack adds the room of some instances to their sites.
func giveBack(sites []*site, e *entry, instances []*job.Instance) {
	rooms := map[string]*Room{}
	for _, at := range sites {
		rooms[at.agent.ID] = &at.room
	}
	for _, i := range instances {
		r := rooms[i.Agent]
		if r == nil {
			continue
		}
		ports := r.ports.ranges()
		for _, p := range i.Ports {
			ports = append(ports, resource.Range{Begin: uint64(p.Number), End: uint64(p.Number)})
		}
		ports, err := resource.NewRanges(ports...)
		if err != nil {
			continue // the list of agents is older than the instance
		}
		r.ports = newPortSet(ports)
		for n, amount := range needOf(e.TaskOf(i)).amounts {
			r.amounts[n] += amount
		}
	}
}
