package queue

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// suspicionTime is how long a job avoids an agent where it has failed.
	suspicionTime = 10 * time.Minute
	// retryPatience is how long a retry waits for the offer of another agent that has room.
	retryPatience = 5 * time.Second
)

// suspects ranks the agents where a version has failed recently, and hasn't succeeded since. The one with the latest failure has the highest
// rank, so retries take turns if they fail everywhere. A service that had run for a while isn't blamed on its agent.
func suspects(e *cache.Entry, v *job.Version, now time.Time) (ranks map[string]int) {
	ended := e.Ended
	if v.Spec.Gang && e.LastFailure != nil { // the ends of the other instances can push it out
		ended = append([]*job.Instance{e.LastFailure}, ended...)
	}
	for n, i := range ended {
		switch {
		case i.Revision != v.Revision || now.Sub(i.Since) >= suspicionTime:
		case i.Phase == job.Succeeded && !v.Spec.Gang:
			delete(ranks, i.Agent)
		case i.Phase == job.Failed && (v.Spec.Type == job.Batch || i.Started.IsZero() || i.Since.Sub(i.Started) < cache.Proven):
			ranks = step.Union(ranks, map[string]int{i.Agent: n + 1})
		}
	}
	return ranks
}

// awaitsOthers reports whether a retry still waits for the offers of better agents. That of the agent where it has failed often comes first.
func (q *Queue) awaitsOthers(e *cache.Entry, d *placement.Demand) bool {
	if len(d.Suspects) == 0 || d.Version.Spec.Type == job.System {
		return false
	}
	return !q.cache.Due(e, e.LastFailure.Since.Add(retryPatience)) || !q.cache.Due(e, e.NotBefore.Add(retryPatience))
}

// awaitBetter makes a demand pass over the offers of agents that are more suspect than the best one with room, which can be nil.
func (q *Queue) awaitBetter(e *cache.Entry, d *placement.Demand, best *placement.Candidate) {
	if best != nil && !volume.Stateful(d.Version) && q.awaitsOthers(e, d) {
		d.Tolerated = best.Suspicion
	}
}
