package apiserver

import (
	"context"
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/metrics"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// serveMetrics serves this scheduler's own metrics, and never forwards to the leader. Admins and monitors get all
// metrics. Members get only their own teams' metrics, because the scheduler-wide metrics name other teams.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	roster := s.Roster()
	r = s.from(r, who, "")
	permit, err := s.policies.ForScheduler(r.Context(), who, roster.membership(who, access.Metrics), access.Metrics)
	if err != nil {
		return err
	}
	if permit.Allowed() {
		return s.admitted(admins, s.scrapeAll(roster))(w, r)
	}
	return s.admitted(guest(who), func(w http.ResponseWriter, r *http.Request) error {
		teams, err := s.measurable(r.Context(), who, roster)
		if err != nil {
			return err
		}
		if len(teams) == 0 {
			return permit.Refuse(r.Context(), "to read metrics, you must be among the monitors, the admins or a team's members in the scheduler's configuration")
		}
		return s.scrape(w, r, metrics.Scrape{Teams: teams})
	})(w, r)
}

func (s *Server) scrapeAll(roster *Roster) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		scrape := metrics.Scrape{Shared: s.Metrics}
		for _, t := range roster.Teams {
			scrape.Teams = append(scrape.Teams, t.Team.Metrics(t.State()))
		}
		return s.scrape(w, r, scrape)
	}
}

// measurable returns the teams whose metrics the caller may read. Each team includes only the jobs that the caller may view.
func (s *Server) measurable(ctx context.Context, who access.Caller, roster *Roster) (teams []metrics.Team, _ error) {
	guards := s.guards(who, roster)
	shown, err := s.policies.ShowsMetrics(ctx, who, guards)
	if err != nil {
		return nil, err
	}
	for n, t := range roster.Teams {
		if !shown[n] || t.CheckOwner() != nil {
			continue
		}
		view, err := guards[n].View(ctx)
		if err != nil {
			return nil, err
		}
		teams = append(teams, t.Team.Metrics(view.Visible))
	}
	return teams, nil
}

func (s *Server) scrape(w http.ResponseWriter, r *http.Request, scrape metrics.Scrape) error {
	scrape.Now, scrape.Raft = time.Now(), s.Store.Status()
	certificates, _ := s.Store.State(certificate.StoreName)
	scrape.Certificates = certificate.Read(certificates)
	if err := admit.From(r.Context()).Hold(scrape.Size()); err != nil {
		return err
	}
	scrape.ServeHTTP(w, r)
	return nil
}
