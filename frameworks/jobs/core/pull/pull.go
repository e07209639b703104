// Package pull makes agents pull images ahead of the instances that need them. Each pull is a small task. Pulls aren't
// stored, so a new leader launches its own pulls. Those of earlier leaders end by themselves.
package pull

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// patience is how long a pull waits for an offer before it's skipped. It can't wait forever, because the agent may have
// no room until the old instance has stopped.
const patience = 15 * time.Second

// gangPatience is how long a gang waits for a pull. Other teams can't use the offers that the gang holds meanwhile.
const gangPatience = 10 * time.Minute

// pull is the download of one image to one agent. The embedded Instance describes the pull's task. Its Phase is Pending
// until the task is launched, then Running, and finally Stopped.
type pull struct {
	job.Instance

	// version comes from job.PullerOf. amounts is the resources that the pull's task uses on its agent.
	version *job.Version
	amounts fleet.Amounts
}

func active(p *pull) bool  { return p.Phase.Active() }
func pending(p *pull) bool { return p.Phase == job.Pending }

// Pulls tracks a team's image pulls. It keeps ended pulls until their job's deployment or run is over.
type Pulls struct {
	*step.State

	fleet *fleet.Fleet
	cache *cache.Cache
	byJob map[string][]*pull
	// lookups has the active ones, oldest first.
	lookups []*Lookup
}

// New returns the pulls for the jobs in a cache.
func New(s *step.State, fl *fleet.Fleet, c *cache.Cache) *Pulls {
	return &Pulls{State: s, fleet: fl, cache: c, byJob: map[string][]*pull{}}
}

// mayPull reports whether a job has an active deployment or run. A failed deployment counts too, because it may still be retrying.
func mayPull(e *cache.Entry) bool {
	return !e.Stopped && (e.Deployment.Phase.Active() || e.Deployment.Phase == job.Failed || e.LastRun().Phase.Active())
}

// of returns a job's pulls, oldest first. If they are out of date, it kills and forgets them instead.
func (ps *Pulls) of(e *cache.Entry) []*pull {
	all := ps.byJob[e.Name]
	if len(all) == 0 || mayPull(e) && all[0].Revision == e.Current().Revision && all[0].Run == e.LastRun().Number {
		return all
	}
	for _, p := range all {
		if p.Phase == job.Running {
			ps.Out.Kill = append(ps.Out.Kill, step.Task{ID: p.ID, Agent: p.Agent})
		}
	}
	delete(ps.byJob, e.Name)
	return nil
}

func (ps *Pulls) all() []*pull { return slices.Concat(step.Sorted(ps.byJob)...) }

// Ensure makes each of the given agents pull the images of the given tasks. It reports whether all of these pulls have ended.
func (ps *Pulls) Ensure(e *cache.Entry, v *job.Version, tasks []*job.Task, agents ...string) (done bool) {
	done = true
	for _, agent := range agents {
		for _, t := range tasks {
			done = (!mayPull(e) || ps.ensure(e, v, t, agent)) && done
		}
	}
	return done
}

func (ps *Pulls) ensure(e *cache.Entry, v *job.Version, t *job.Task, agent string) (done bool) {
	all := ps.of(e)
	if n := slices.IndexFunc(all, func(p *pull) bool { return p.Agent == agent && p.version.Spec.Task.Image == t.Image }); n >= 0 {
		return !active(all[n])
	}
	if !ps.cache.Due(e, e.NotBefore) {
		e.Waiting = e.Pausing()
		return false
	}
	task := job.Instance{
		ID: ps.newTaskID(e.Name), Job: e.Name,
		Version: v.Number, Revision: e.Current().Revision, Run: e.LastRun().Number,
		Agent: agent, Host: cmp.Or(ps.fleet.Agents[agent], &fleet.Agent{Host: agent}).Host, Phase: job.Pending, Launched: ps.Now,
	}
	ps.byJob[e.Name], ps.Out.Revive = append(all, &pull{Instance: task, version: job.PullerOf(v, t)}), true
	ps.cache.Touch(e)
	return false
}

func (ps *Pulls) newTaskID(name string) string {
	return strings.ReplaceAll(name, "/", "_") + job.PullMark + ps.NewID()
}

// Pending returns the specs of the pulls that need an offer.
func (ps *Pulls) Pending() (specs []*job.Spec) {
	for _, p := range ps.all() {
		if pending(p) {
			specs = append(specs, &p.version.Spec)
		}
	}
	for _, l := range ps.lookups {
		if l.hedge.IsZero() {
			specs = append(specs, &l.version.Spec)
		}
	}
	return specs
}

// Place launches the pending pulls whose agents are among the offers.
func (ps *Pulls) Place(offers []*placement.Site) {
	ps.placeLookups(offers)
	for _, p := range ps.all() {
		for n := 0; n < len(offers) && pending(p); n++ {
			if p.amounts = offers[n].AddPull(&p.Instance, p.version); p.amounts != (fleet.Amounts{}) {
				p.Phase = job.Running
			}
		}
	}
}

// AddUsage adds the resources of active pulls to the per-agent totals. It includes pulls that ended recently, because
// the latest agent list may still count them.
func (ps *Pulls) AddUsage(used map[string]fleet.Amounts) {
	for _, p := range ps.all() {
		if active(p) || ps.Now.Sub(p.Since) < patience {
			used[p.Agent] = used[p.Agent].Plus(p.amounts)
		}
	}
}

// Ended handles the end of a pull's task. A Lost pull is retried. Failed means that the agent couldn't get the image,
// which counts as a failure of the update. In any other phase, the job's instances can start, with or without the image.
func (ps *Pulls) Ended(id string, phase job.Phase, cause string) {
	all := ps.all()
	n := slices.IndexFunc(all, func(p *pull) bool { return p.ID == id && active(p) })
	if n < 0 || ps.of(ps.cache.Jobs[all[n].Job]) == nil {
		return
	}
	p, e := all[n], ps.cache.Jobs[all[n].Job]
	ps.end(e, p)
	failed := phase == job.Failed && !e.Spec().Gang // a gang launches anyway, so a bad image counts against the job's retries
	if failed {
		e.Deployment.Failures++
	}
	if failed || phase == job.Lost {
		p.Phase, p.TaskState, p.Message = phase, "TASK_"+strings.ToUpper(string(phase)), cause
		e.LastFailure = &p.Instance
		ps.cache.BackOff(e, &p.Instance)
		ps.byJob[e.Name] = slices.DeleteFunc(ps.byJob[e.Name], func(other *pull) bool { return other == p })
	}
}

func (ps *Pulls) end(e *cache.Entry, p *pull) {
	p.Phase, p.Since, e.Revived = job.Stopped, ps.Now, false
	ps.cache.Touch(e)
}

// Review skips a job's pulls that have waited too long for an offer, and shows the oldest active pull in the job's status.
func (ps *Pulls) Review(e *cache.Entry) {
	e.Pulling = job.Pull{}
	for _, p := range slices.Backward(ps.of(e)) {
		switch {
		case pending(p) && ps.cache.Overdue(e, p.Launched, patience):
			ps.end(e, p)
		case active(p) && e.Spec().Gang && ps.cache.Overdue(e, p.Launched, gangPatience):
			ps.Out.Kill = append(ps.Out.Kill, step.Task{ID: p.ID, Agent: p.Agent})
			ps.end(e, p)
		case active(p):
			e.Pulling = job.Pull{ID: p.ID, Agent: p.Agent}
			e.Waiting = job.Shorten("pulling image " + p.version.Spec.Task.Image + " on " + p.Host)
		}
	}
}

// Agents returns the agents on which a job has pulls.
func (ps *Pulls) Agents(e *cache.Entry) map[string]bool {
	agents := map[string]bool{}
	for _, p := range ps.of(e) {
		agents[p.Agent] = true
	}
	return agents
}

// Running reports whether a job has active pulls, and all of them have been launched.
func (ps *Pulls) Running(e *cache.Entry) bool {
	return slices.ContainsFunc(ps.of(e), active) && !slices.ContainsFunc(ps.of(e), pending)
}

// Chosen keeps only the sites whose agents are pulling or have pulled a gang's images. Otherwise, the gang could take an offer from
// another agent and have to pull again there. The restriction ends when the gang is launched, or shortly after its pulls have ended.
func (ps *Pulls) Chosen(e *cache.Entry, sites []*placement.Site) []*placement.Site {
	attempt := step.Last(e.Ended, 1)
	recent := func(p *pull) bool {
		used := len(attempt) > 0 && attempt[0].Since.After(p.Since)
		return active(p) || !used && !ps.cache.Due(e, p.Since.Add(patience))
	}
	if !slices.ContainsFunc(ps.of(e), recent) {
		return sites
	}
	chosen := ps.Agents(e)
	return slices.DeleteFunc(slices.Clone(sites), func(s *placement.Site) bool { return !chosen[s.Agent.ID] })
}
