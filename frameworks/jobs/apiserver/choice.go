package apiserver

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
)

func teamIn(r *http.Request) string {
	return cmp.Or(r.Header.Get(api.TeamHeader), r.URL.Query().Get("team"))
}

// chooseTeam returns the team that a request names, or else the sender's only team. It never guesses among several teams. If it did,
// an attacker could add the sender to the attacker's team, receive the sender's requests, and read the jobs and secrets in them.
func (s *Server) chooseTeam(r *http.Request, who access.Caller) (*Team, error) {
	roster, name := s.Roster(), teamIn(r)
	found := roster.candidates(who, name, isWatch(r))
	if len(found) == 0 && name == "" && len(roster.Teams) > 0 {
		var err error
		if found, err = s.seenWhole(r.Context(), who, roster); err != nil {
			return nil, err
		}
	}
	switch {
	case len(found) > 1:
		return nil, rest.NewError(http.StatusBadRequest, fmt.Sprintf("%s may use several teams, such as %s and %s; choose one with --team, MEZZO_TEAM or the header %s",
			who.Name(), found[0].Name, found[1].Name, api.TeamHeader))
	case len(found) == 0 && s.lacksTeams():
		return nil, errNoTeams
	case len(found) == 1:
		// CheckOwner's error reveals the ID of the previous team with this name, so outsiders must not see it.
		if err := found[0].CheckOwner(); err == nil || roster.standing(who, found[0], false).InTeam() {
			return found[0], err
		}
	}
	return nil, rest.NewError(http.StatusForbidden, s.notAMember(who, name))
}

// candidates returns the teams in the roster that a request may be meant for. If the request names a team, membership
// doesn't matter. Otherwise, teams that the sender may change take precedence over teams that the sender may only view.
func (r *Roster) candidates(who access.Caller, name string, endpoints bool) []*Team {
	for _, fits := range []func(*Team) bool{
		func(t *Team) bool { return name == t.Name || name == "" && who.Principal == t.Principal },
		func(t *Team) bool {
			s := t.standing(who, endpoints)
			return s.Membership != "" || len(s.Deploys) > 0
		},
		func(t *Team) bool { return who.In(r.Admins) && t.Name != team.Monitoring },
		func(t *Team) bool { return who.In(t.Viewers) },
		func(*Team) bool { return len(r.Teams) == 1 },
	} {
		found := slices.DeleteFunc(slices.Clone(r.Teams), func(t *Team) bool { return !fits(t) })
		if len(found) > 0 && found[0].Principal == who.Principal {
			return found[:1]
		}
		if len(found) > 0 || name != "" {
			return found
		}
	}
	return nil
}

// seenWhole returns the teams whose jobs the caller may view regardless of job name. It must ignore which jobs actually exist.
// Otherwise, a team could create a job that someone may view, and chooseTeam would send that person's requests to the team.
func (s *Server) seenWhole(ctx context.Context, who access.Caller, roster *Roster) ([]*Team, error) {
	seen, err := s.policies.SeesWhole(ctx, who, s.guards(who, roster))
	if err != nil {
		return nil, err
	}
	var found []*Team
	for n, t := range roster.Teams {
		if seen[n] {
			found = append(found, t)
		}
	}
	return found, nil
}

// guards returns an access.Team for each team of a roster, limited to one caller's rights.
func (s *Server) guards(who access.Caller, roster *Roster) []*access.Team {
	all := make([]*access.Team, len(roster.Teams))
	for n, t := range roster.Teams {
		all[n] = s.policies.Team(t.Team, who, roster.standing(who, t, false), "")
	}
	return all
}

// notAMember returns the error message for a non-member. name is the team that the request named, if any.
func (s *Server) notAMember(who access.Caller, name string) string {
	which := "any team"
	if name != "" {
		which = fmt.Sprintf("a team %.64q", name)
	}
	where := " in the scheduler's configuration"
	if s.AwaitsTeams != nil {
		where = "; an administrator can see the teams with `mezzo team list`, and change them with `mezzo team apply`"
	}
	if name == "" {
		where += ". If a rule of the policies lets you use a team, name it with --team"
	}
	return fmt.Sprintf("%s isn't a member of %s%s", who.Name(), which, where)
}

// payer returns the name that admission control charges for a request. A caller with no Membership in the team is
// charged separately, as a guest, so that viewers, deployers and outsiders can't use up the team's share.
func payer(who access.Caller, s access.Standing, t *Team) string {
	if s.Membership != "" {
		return t.Name
	}
	return guest(who)
}

func guest(who access.Caller) string { return "(guest) " + who.Principal }
