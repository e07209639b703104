package queue

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// returnPatience is how long an instance that keeps its ports (Port.Keep) waits for room on its predecessor's agent. It must wait
	// because other agents' offers often come first, and the agent list may still show the predecessor's resources as used.
	returnPatience = 10 * time.Second
	maxHolders     = 3
)

// returns maps each index that needs an instance to the agent on which it last ran. It's only for services that set Port.Keep.
func (q *Queue) returns(e *cache.Entry, d *placement.Demand) map[int]placement.Return {
	s := &d.Version.Spec
	if s.Type != job.Service || !s.Task.KeepsPorts() {
		return nil
	}
	if e.Returning.IsZero() || e.Returning.Before(e.NotBefore) || e.Returning.Before(q.fleet.Connected) {
		e.Returning = q.Now
	}
	rules, returns := q.fleet.RulesOf(s), map[int]placement.Return{}
	for _, i := range e.Ended {
		a := q.fleet.AgentAt(i.Home())
		switch {
		case a == nil || !slices.Contains(d.Indexes, i.Index):
		case !i.Started.IsZero() && q.fleet.Usable(a.ID) && fleet.Mismatch(rules, a) == "":
			returns[i.Index] = placement.Return{Agent: a.ID, Awaited: !q.cache.Due(e, e.Returning.Add(returnPatience))}
		// Don't go back to an agent that is no longer suitable, or on which this revision failed to start.
		case !i.Started.IsZero() || i.Phase == job.Failed && i.Revision == d.Version.Revision:
			delete(returns, i.Index)
		}
	}
	return returns
}

// holders describes who is using the ports that a job waits for. It doesn't reveal the names of other teams' jobs.
func (q *Queue) holders(e *cache.Entry, taken []placement.TakenPort) string {
	var text strings.Builder
	for _, port := range taken[:min(len(taken), maxHolders)] {
		fmt.Fprintf(&text, "; %s has port %d on %.100s", q.holderOf(e, port), port.Number, port.Agent.Host)
	}
	return text.String()
}

func (q *Queue) holderOf(e *cache.Entry, port placement.TakenPort) string {
	h := port.Hold
	if h != nil && h.IsDoor() {
		return "the front door"
	}
	q.Look(len(q.cache.Instances))
	for _, i := range q.cache.Instances {
		if isBound(i, port) {
			return "the job " + i.Job
		}
	}
	if h != nil && h.Team == q.fleet.Rights.Team {
		return "the job " + h.Job
	}
	for _, i := range e.Ended { // the agent list may still show an ended instance's port as taken
		if isBound(i, port) && q.Now.Before(i.Since.Add(returnPatience)) {
			return "the job's previous instance"
		}
	}
	return "a task of another team or framework"
}

func isBound(i *job.Instance, port placement.TakenPort) bool {
	return i.Agent == port.Agent.ID && slices.Contains(i.PortNumbers(), port.Number)
}
