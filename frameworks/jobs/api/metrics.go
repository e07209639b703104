package api

import (
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

// serveMetrics never passes a request on to the leader: each scheduler answers for itself. Admins and monitors get all metrics. Members get
// those of their teams, and none of the shared ones, which name other teams.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) error {
	who, err := s.signIn.Authenticate(r)
	if err != nil {
		return err
	}
	roster := s.Roster()
	all := who.In(roster.Admins) || who.In(roster.Monitors)
	var teams []*Team
	for _, t := range roster.Teams {
		if all || t.admits(who) && t.CheckOwner() == nil {
			teams = append(teams, t)
		}
	}
	if len(teams) == 0 && !all {
		return rest.NewError(http.StatusForbidden, "to read metrics, you must be among the monitors, the admins or a team's members in the scheduler's configuration")
	}
	if all || who.Principal == "" && len(teams) == len(roster.Teams) {
		return s.admitted(admins, s.scrape(teams, true))(w, r)
	}
	return s.admitted(teams[0].Name, s.scrape(teams, false))(w, r)
}

func (s *Server) scrape(teams []*Team, shared bool) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		scrape := metrics.Scrape{Now: time.Now(), Raft: s.Store.Status()}
		if shared {
			scrape.Shared = s.Metrics
		}
		for _, t := range teams {
			scrape.Teams = append(scrape.Teams, metrics.Team{Name: t.Name, State: t.State(), Problem: t.Problem()})
		}
		if err := admit.From(r.Context()).Hold(scrape.Size()); err != nil {
			return err
		}
		scrape.ServeHTTP(w, r)
		return nil
	}
}
