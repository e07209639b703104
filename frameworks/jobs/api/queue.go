package api

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// QueuedJob is a job that has instances waiting to start.
type QueuedJob struct {
	Team string `json:"team"`
	Name string `json:"name"`
	// Owner is the user who started the job. It's left out in a cluster without authentication.
	Owner string `json:"owner,omitempty"`
	// Mine is set if you are the job's owner.
	Mine bool `json:"mine,omitempty"`
	// Position is the job's place in its team's queue, starting at 1. It's 0 for an unqueued job, such as a service without a priority.
	Position int `json:"position,omitempty"`
	// Missing is the number of waiting instances. Demand is what each instance asks for.
	Missing int    `json:"missing"`
	Demand  Demand `json:"demand"`
	// Waiting says why the instances are waiting.
	Waiting string `json:"waiting,omitempty"`
	// Start estimates when, at worst, resources will be free for the next instance. It's left out if the jobs' timeouts allow no estimate.
	Start time.Time `json:"estimated_start,omitzero"`
}

// listQueue lists the waiting jobs of all teams, limited to the jobs that the caller may view.
func (s *Server) listQueue(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	if s.lacksTeams() {
		return errNoTeams
	}
	return s.admitted(guest(who), s.onLeader(func(w http.ResponseWriter, r *http.Request) error {
		all := []QueuedJob{}
		for _, t := range s.guards(who, s.Roster()) {
			jobs, err := t.WaitingJobs(r.Context())
			if err != nil {
				return err
			}
			for _, j := range jobs {
				all = append(all, describeQueued(t, j))
			}
		}
		slices.SortStableFunc(all, func(a, b QueuedJob) int { return cmp.Compare(a.Team, b.Team) })
		return rest.Reply(w, rest.LongList{Length: len(all), Item: func(n int) any { return all[n] }}, nil)
	}))(w, r)
}

func describeQueued(t *access.Team, j access.WaitingJob) QueuedJob {
	revision := j.Current().Revision
	present, _ := job.Split(j.Instances, func(i *job.Instance) bool { return job.Live(i) && i.Revision == revision })
	return QueuedJob{
		Team: t.Name(), Name: j.Name, Position: j.Position, Missing: max(j.Launching, j.Wanted-len(present)), Demand: *needsOf(j.Job),
		Waiting: t.Waiting(j.Job, j.Instances), Start: j.Start, Owner: j.Owner(), Mine: t.Owns(j.Job),
	}
}
