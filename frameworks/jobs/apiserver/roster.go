package apiserver

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Team is a team and its membership lists. The policies decide what each listed principal may do.
type Team struct {
	*scheduler.Team

	// These lists hold principals, and groups written as "group:NAME". The team's own principal is also an owner and a member.
	Owners, Members, Viewers, Balancers []string
	// Deployers maps each deployer to the patterns of the jobs that it may deploy.
	Deployers map[string][]string
	Directory *discovery.Directory
	// Routes serves the team's requests, which have an access.Team in their context. Other APIs can add their own routes to it.
	Routes http.ServeMux
}

// admits reports whether the caller is a member of the team. Anonymous callers are members only if the team has no principal.
func (t *Team) admits(who access.Caller) bool {
	return who.Principal == t.Principal || who.In(t.Members)
}

// standing returns the caller's roles according to the team's own lists. The balancer role counts only in a request for endpoints.
func (t *Team) standing(who access.Caller, endpoints bool) access.Standing {
	s := access.Standing{Viewer: who.In(t.Viewers), Owner: who.Principal == t.Principal || who.In(t.Owners)}
	for deployer, patterns := range t.Deployers {
		if who.In([]string{deployer}) {
			s.Deploys = append(s.Deploys, patterns...)
		}
	}
	slices.Sort(s.Deploys)
	if t.admits(who) {
		s.Membership = authorizer.MembershipMember
	} else if endpoints && who.In(t.Balancers) {
		s.Membership = authorizer.MembershipBalancer
	}
	return s
}

// Roster says which teams there are, and who may use them.
type Roster struct {
	Teams []*Team
	// Admins are members of all teams, and may take backups.
	Admins []string
	// Monitors may read all metrics.
	Monitors []string
}

var errNoTeams = fmt.Errorf("%w: it hasn't received the teams from the masters yet; if this lasts, see its log", job.ErrUnavailable)

// SetRoster replaces the roster, and is safe to call while serving. Pass newly created Team values, and don't modify them afterward.
func (s *Server) SetRoster(r *Roster) {
	for _, t := range r.Teams {
		t.addRoutes()
	}
	s.roster.Store(r)
	s.rosters.Add(1)
}

// Roster returns the current roster.
func (s *Server) Roster() *Roster {
	if r := s.roster.Load(); r != nil {
		return r
	}
	return &Roster{}
}

// lacksTeams reports whether the scheduler has no teams because it's still waiting for the masters to send them.
func (s *Server) lacksTeams() bool {
	return len(s.Roster().Teams) == 0 && s.AwaitsTeams != nil && s.AwaitsTeams()
}

// lists reports whether the caller has any role in the roster.
func (r *Roster) lists(who access.Caller) bool {
	return who.In(r.Admins) || r.isMonitor(who) || slices.ContainsFunc(r.Teams, func(t *Team) bool {
		return t.standing(who, false).InTeam() || who.In(t.Balancers)
	})
}

func (r *Roster) isMonitor(who access.Caller) bool {
	return who.In(r.Monitors) || who.Principal == team.Metrics && who.Claims[team.MetricsClaim] == "true"
}

// standing is like Team.standing, but also recognizes admins.
func (r *Roster) standing(who access.Caller, t *Team, endpoints bool) access.Standing {
	if who.In(r.Admins) {
		return access.Standing{Membership: authorizer.MembershipAdmin, Owner: true}
	}
	return t.standing(who, endpoints)
}

// membership returns the caller's role for a scheduler-wide endpoint, such as the metrics. An anonymous caller is
// an admin if every team admits anonymous callers.
func (r *Roster) membership(who access.Caller, part string) string {
	open := who.Principal == "" && len(r.Teams) > 0 && !slices.ContainsFunc(r.Teams, func(t *Team) bool { return !t.admits(who) })
	switch {
	case open, who.In(r.Admins):
		return authorizer.MembershipAdmin
	case part == access.Metrics && r.isMonitor(who):
		return authorizer.MembershipMonitor
	}
	return ""
}

// checkStanding returns an error if the caller has lost any of the rights that it had in a team under an earlier roster.
func (r *Roster) checkStanding(who access.Caller, earlier *Team, had access.Standing) error {
	at := slices.IndexFunc(r.Teams, func(t *Team) bool { return t.Name == earlier.Name })
	switch {
	case at < 0:
		return rest.NewError(http.StatusForbidden, "this team has been removed")
	case !r.standing(who, r.Teams[at], false).Covers(had):
		return rest.NewError(http.StatusForbidden, "you are no longer a member of this team, or have other rights in it now")
	}
	return r.Teams[at].CheckOwner()
}
