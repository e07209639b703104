package apiserver

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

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
		all := []api.QueuedJob{}
		for _, t := range s.guards(who, s.Roster()) {
			jobs, err := t.WaitingJobs(r.Context())
			if err != nil {
				return err
			}
			for _, j := range jobs {
				all = append(all, describeQueued(t, j))
			}
		}
		slices.SortStableFunc(all, func(a, b api.QueuedJob) int { return cmp.Compare(a.Team, b.Team) })
		return rest.Reply(w, rest.LongList{Length: len(all), Item: func(n int) any { return all[n] }}, nil)
	}))(w, r)
}

func describeQueued(t *access.Team, j access.WaitingJob) api.QueuedJob {
	revision := j.Current().Revision
	present, _ := job.Split(j.Instances, func(i *job.Instance) bool { return job.Live(i) && i.Revision == revision })
	return api.QueuedJob{
		Team: t.Name(), Name: j.Name, Position: j.Position, Missing: max(j.Launching, j.Wanted-len(present)), Demand: *needsOf(j.Job),
		Waiting: t.Waiting(j.Job, j.Instances), Start: j.Start, Owner: j.Owner(), Mine: t.Owns(j.Job),
	}
}
