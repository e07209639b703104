package core

import (
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

const (
	// refusalMark comes before the reason in the status of a task that its agent can't take, as with a full disk.
	refusalMark = "the agent refuses new tasks: "
	// refusing describes such an agent, and comes before the reason.
	refusing = "refusing new tasks: "
	// refusalTime is how long an agent gets nothing after a refusal. The master stops offering it, unless one of the two is older than 0.2.0.
	refusalTime = 30 * time.Second
	// suspicionTime is how long a job avoids an agent where it has failed.
	suspicionTime = 10 * time.Minute
	// retryPatience is how long a retry waits for the offer of another agent that has room.
	retryPatience = 5 * time.Second
)

// refusal is why an agent has refused a launch, and until when it gets no other.
type refusal struct {
	reason string
	until  time.Time
}

// refusalIn returns why the agent has refused a task, or "" if the status says something else.
func refusalIn(s *mesos.TaskStatus) string {
	if s.GetSource() != mesos.TaskStatus_SOURCE_AGENT || s.GetState() != mesos.TaskState_TASK_FAILED {
		return ""
	}
	_, reason, _ := strings.Cut(s.GetMessage(), refusalMark)
	return reason
}

func (c *Core) noteRefusal(s *mesos.TaskStatus) {
	reason, a := refusalIn(s), c.agents[s.GetAgentId().GetValue()]
	if reason != "" && a != nil {
		a.Refusal = shorten(reason)
		c.refusals = union(c.refusals, map[string]refusal{a.ID: {a.Refusal, c.now.Add(refusalTime)}})
	}
}

// applyRefusals marks the agents of a new list that have refused a launch recently.
func (c *Core) applyRefusals() {
	for id, r := range c.refusals {
		if a := c.agents[id]; a != nil && c.now.Before(r.until) {
			a.Refusal = r.reason
		} else {
			delete(c.refusals, id)
		}
	}
}

// suspects ranks the agents where a version has failed recently, and hasn't succeeded since. The one with the latest failure has the highest
// rank, so retries take turns if they fail everywhere. A service that had run for a while isn't blamed on its agent.
func (e *entry) suspects(v *job.Version, now time.Time) (ranks map[string]int) {
	ended := e.Ended
	if v.Spec.Gang && e.LastFailure != nil { // the ends of the other instances can push it out
		ended = append([]*job.Instance{e.LastFailure}, ended...)
	}
	for n, i := range ended {
		switch {
		case i.Revision != v.Revision || now.Sub(i.Since) >= suspicionTime:
		case i.Phase == job.Succeeded && !v.Spec.Gang:
			delete(ranks, i.Agent)
		case i.Phase == job.Failed && (v.Spec.Type == job.Batch || i.Started.IsZero() || i.Since.Sub(i.Started) < proven):
			ranks = union(ranks, map[string]int{i.Agent: n + 1})
		}
	}
	return ranks
}

// awaitsOthers reports whether a retry still waits for the offers of better agents. That of the agent where it has failed often comes first.
func (c *Core) awaitsOthers(e *entry, d *demand) bool {
	if len(d.suspects) == 0 || d.version.Spec.Type == job.System {
		return false
	}
	return !c.due(e, e.LastFailure.Since.Add(retryPatience)) || !c.due(e, e.NotBefore.Add(retryPatience))
}

// awaitBetter makes a demand pass over the offers of agents that are more suspect than the best one with room, which can be nil.
func (c *Core) awaitBetter(e *entry, d *demand, best *candidate) {
	if best != nil && !stateful(d.version) && c.awaitsOthers(e, d) {
		d.tolerated = best.suspicion
	}
}

// acceptable returns the offers that a demand doesn't pass over.
func (d *demand) acceptable(offers []*site) []*site { return d.ranked(offers, d.tolerated) }

// ranked returns the sites whose agents have at most a rank among the suspects.
func (d *demand) ranked(sites []*site, most int) []*site {
	if len(d.suspects) == 0 {
		return sites
	}
	return slices.DeleteFunc(slices.Clone(sites), func(s *site) bool { return d.suspects[s.agent.ID] > most })
}
