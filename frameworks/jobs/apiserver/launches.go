package apiserver

import (
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// listLaunches responds with the stored jobs of all teams, as `mezzo policy diff` needs them.
func (s *Server) listLaunches(w http.ResponseWriter, r *http.Request) error {
	if s.lacksTeams() {
		return errNoTeams
	}
	permit, _ := r.Context().Value(permitKey{}).(access.Permit)
	permit.Record(r.Context())
	all := []group.StoredJob{}
	for _, t := range s.Roster().Teams {
		jobs, err := access.StoredJobs(r.Context(), t.Team)
		if err != nil {
			return err
		}
		all = append(all, jobs...)
	}
	return rest.Reply(w, all, nil)
}
