package pull

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/container/jobproto"
)

const (
	// lookupAgents is how many agents a lookup asks at most. They can differ in their folders, credentials and networks.
	lookupAgents = 3
	// hedgeTime is how long a lookup waits for one agent before it asks another one, too. An agent's downloads have a queue.
	hedgeTime = 4 * time.Second
)

// Answer is the result of a lookup.
type Answer struct {
	// Digest is empty if no agent has found the image. Problem then says why.
	Digest, Problem string
	// Failed is set if an agent has tried to find the image, and has failed or taken too long.
	Failed bool
}

// Lookup asks agents which image a tag means now, or has one agent pull an image.
// It uses tasks that only pull, and belongs to no stored job.
type Lookup struct {
	version *job.Version
	rules   []fleet.Rule
	done    func(Answer)
	answer  Answer
	// only is the ID of the one agent that may be asked, or empty.
	only string
	// asked has the agents that got a task, and tasks those of the tasks that haven't ended, by task ID.
	asked []string
	tasks map[string]string
	// hedge is when to ask the next agent. It's zero while the lookup waits for an offer.
	hedge time.Time
}

// LookUp begins to look up the image of t, one of v's tasks. A later call into the core calls done once, unless EndLookup comes first.
func (ps *Pulls) LookUp(v *job.Version, t *job.Task, done func(Answer)) *Lookup {
	l := ps.PullOn("", v, t, done)
	l.version.Spec.Task.ImageDigest, l.rules = jobproto.LookUpDigest, ps.fleet.RulesOf(&v.Spec)
	return l
}

// PullOn makes one agent pull t's image, without looking up its tag again. It calls done as LookUp does.
func (ps *Pulls) PullOn(agent string, v *job.Version, t *job.Task, done func(Answer)) *Lookup {
	l := &Lookup{version: job.PullerOf(v, t), only: agent, done: done, tasks: map[string]string{}}
	l.answer.Problem = "no agent was available to ask"
	ps.lookups, ps.Out.Revive = append(ps.lookups, l), true
	return l
}

// Asking reports whether an agent has been asked.
func (l *Lookup) Asking() bool { return len(l.asked) > 0 }

// EndLookup ends a lookup, and returns what it has found so far.
func (ps *Pulls) EndLookup(l *Lookup) Answer {
	if len(l.tasks) > 0 && l.answer.Digest == "" && !l.answer.Failed {
		l.answer = Answer{Problem: "the registry didn't answer in time", Failed: true}
	}
	for id, agent := range l.tasks {
		ps.Out.Kill = append(ps.Out.Kill, step.Task{ID: id, Agent: agent})
	}
	clear(l.tasks)
	ps.lookups = slices.DeleteFunc(ps.lookups, func(other *Lookup) bool { return other == l })
	return l.answer
}

// Disconnected ends the lookups from PullOn without an answer, because their tasks may get lost with the master.
func (ps *Pulls) Disconnected() {
	for _, l := range slices.Clone(ps.lookups) {
		if l.only != "" {
			ps.EndLookup(l)
			l.done(Answer{})
		}
	}
}

func (ps *Pulls) mayAsk(l *Lookup, a *fleet.Agent) bool {
	if l.only != "" && l.only != a.ID {
		return false
	}
	return len(l.asked) < lookupAgents && !slices.Contains(l.asked, a.ID) && !a.Closed && fleet.Mismatch(l.rules, a) == ""
}

// hasAgentLeft reports whether a lookup could still ask an agent.
func (ps *Pulls) hasAgentLeft(l *Lookup) bool {
	for _, a := range ps.fleet.Agents {
		if ps.fleet.Usable(a.ID) && ps.mayAsk(l, a) {
			return true
		}
	}
	return !ps.fleet.Listed
}

// placeLookups launches the tasks of the lookups that wait for an offer, and ends the lookups that have nobody left to ask.
func (ps *Pulls) placeLookups(offers []*placement.Site) {
	for _, l := range slices.Clone(ps.lookups) {
		if !l.hedge.IsZero() && !l.hedge.After(ps.Now) && ps.hasAgentLeft(l) {
			l.hedge, ps.Out.Revive = time.Time{}, true
		}
		for n := 0; n < len(offers) && l.hedge.IsZero(); n++ {
			ps.ask(l, offers[n])
		}
		if len(l.tasks) == 0 && !ps.hasAgentLeft(l) {
			l.done(ps.EndLookup(l))
		} else if l.hedge.After(ps.Now) {
			ps.WakeAt(l.hedge)
		}
	}
}

func (ps *Pulls) ask(l *Lookup, at *placement.Site) {
	if !ps.mayAsk(l, at.Agent) {
		return
	}
	name := l.version.Spec.Name
	task := job.Instance{ID: ps.newTaskID(name), Job: name, Agent: at.Agent.ID, Host: at.Agent.Host}
	if at.AddPull(&task, l.version) != (fleet.Amounts{}) {
		l.tasks[task.ID], l.asked, l.hedge = task.Agent, append(l.asked, task.Agent), ps.Now.Add(hedgeTime)
	}
}

// Answered handles the end of a task, if it belongs to a lookup.
func (ps *Pulls) Answered(id string, a Answer) {
	n := slices.IndexFunc(ps.lookups, func(l *Lookup) bool { return l.tasks[id] != "" })
	if n < 0 {
		return
	}
	l := ps.lookups[n]
	delete(l.tasks, id)
	if a.Digest != "" {
		l.answer = Answer{Digest: a.Digest}
		l.done(ps.EndLookup(l))
		return
	}
	if !l.answer.Failed {
		l.answer = Answer{Problem: cmp.Or(a.Problem, "the agent is too old to say; upgrade it"), Failed: a.Failed}
	}
	l.hedge = ps.Now
}
