package apiserver

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/certificate"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

func (s *Server) listProblems(w http.ResponseWriter, r *http.Request) error {
	who, err := s.authenticate(r)
	if err != nil {
		return err
	}
	return s.admitted(guest(who), s.onLeader(func(w http.ResponseWriter, r *http.Request) error {
		problems, err := s.problems(r.Context(), who)
		return rest.Reply(w, problems, err)
	}))(w, r)
}

// problems looks at the jobs that the caller may view. The masters, which ask for the alerts, get the problems of all jobs.
func (s *Server) problems(ctx context.Context, who access.Caller) (group.Problems, error) {
	roster, p := s.Roster(), group.Problems{OldRoutes: map[string]int{}}
	if s.lacksTeams() {
		return p, errNoTeams
	}
	certificates, _ := s.Store.State(certificate.StoreName)
	for n, guard := range s.guards(who, roster) {
		view, err := guard.View(ctx)
		if err != nil {
			return p, err
		}
		if hasKey(who) {
			view.Visible = view.Whole
		}
		if roster.Teams[n].CheckOwner() == nil {
			addProblems(&p, guard, view.Visible, certificate.Read(certificates))
		}
	}
	p.Others = slices.Compact(slices.Sorted(slices.Values(p.Others))) // jobs share volumes and hosts
	return p, nil
}

func addProblems(p *group.Problems, t *access.Team, state *job.State, certificates certificate.Stored) {
	for _, j := range state.Jobs() {
		s := describe(t, state, j, true)
		for host, delivered := range s.OldRoutes {
			p.OldRoutes[host] += delivered
		}
		// A front door is down as soon as one instance is missing, because each machine's front door has its own clients.
		if !j.Stopped && j.Stable > 0 && s.Serving < j.Wanted && (s.FrontDoor || s.Type == job.Service && s.Serving == 0) {
			p.Down = append(p.Down, fmt.Sprintf("%s of team %s (%d of %d ready)", j.Name, t.Name(), s.Serving, j.Wanted))
		}
		for _, note := range state.RoomNotes(j) {
			p.Others = append(p.Others, "team "+t.Name()+"'s volume "+note)
		}
		p.Others = append(p.Others, certificates.Expiring(t.Name(), j, time.Now())...)
	}
}
