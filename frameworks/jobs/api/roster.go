package api

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/internal/server/signin"
)

// Roster says which teams there are, and who may use them.
type Roster struct {
	Teams []*Team
	// Admins are members of all teams, and may take backups.
	Admins []string
	// Monitors may read all metrics.
	Monitors []string
}

var errNoTeams = fmt.Errorf("%w: it hasn't received the teams from the masters yet; if this lasts, see its log", job.ErrUnavailable)

// SetRoster replaces the roster, also while the API is serving. It takes new Teams, which callers must not modify afterward.
func (s *Server) SetRoster(r *Roster) {
	for _, t := range r.Teams {
		t.addRoutes()
	}
	s.roster.Store(r)
}

// Roster returns the current roster.
func (s *Server) Roster() *Roster {
	if r := s.roster.Load(); r != nil {
		return r
	}
	return &Roster{}
}

// lacksTeams reports whether the scheduler has no teams only because it's still waiting for the shared ones.
func (s *Server) lacksTeams() bool {
	return len(s.Roster().Teams) == 0 && s.AwaitsTeams != nil && s.AwaitsTeams()
}

// lists reports whether the roster gives somebody any rights.
func (r *Roster) lists(who signin.Identity) bool {
	return who.In(r.Admins) || who.In(r.Monitors) || slices.ContainsFunc(r.Teams, func(t *Team) bool { return t.admits(who) || who.In(t.Balancers) })
}

// checkStillMember returns an error if somebody may no longer use a team of an earlier roster.
func (r *Roster) checkStillMember(who signin.Identity, earlier *Team) error {
	at := slices.IndexFunc(r.Teams, func(t *Team) bool { return t.Name == earlier.Name })
	switch {
	case at < 0:
		return rest.NewError(http.StatusForbidden, "this team has been removed")
	case !r.Teams[at].admits(who) && !who.In(r.Admins):
		return rest.NewError(http.StatusForbidden, "you are no longer a member of this team")
	}
	return r.Teams[at].CheckOwner()
}
