package api

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// The first team must not get the jobs and secrets that were meant for another.
func TestWhichTeamGetsARequest(t *testing.T) {
	t.Parallel()
	both := []*Team{
		{Team: &scheduler.Team{Name: "web", Principal: "web"}, Members: []string{"group:web"}, Balancers: []string{"haproxy"}},
		{Team: &scheduler.Team{Name: "ops", Principal: "operator"}, Members: []string{"alice", "bob"}, Balancers: []string{"haproxy", "envoy"}},
	}
	inWeb := []string{"web"}
	for name, c := range map[string]struct {
		who       identity
		teams     int
		named     string
		endpoints bool
		want      string // a team or a status
	}{
		"an admin who is a team's principal":   {identity{Principal: "operator", Groups: inWeb}, 2, "", false, "ops"},
		"an admin who is a member":             {identity{Principal: "alice"}, 2, "", false, "ops"},
		"an admin who names another team":      {identity{Principal: "alice"}, 2, "web", false, "web"},
		"an admin without a team":              {identity{Principal: "root"}, 2, "", false, "400"},
		"an admin of the only team":            {identity{Principal: "root"}, 1, "", false, "web"},
		"a member of two teams":                {identity{Principal: "bob", Groups: inWeb}, 2, "", false, "400"},
		"a member of two teams who names one":  {identity{Principal: "bob", Groups: inWeb}, 2, "ops", false, "ops"},
		"a member who names another team":      {identity{Principal: "bob"}, 2, "web", false, "403"},
		"a balancer of one team":               {identity{Principal: "envoy"}, 2, "", true, "ops"},
		"a balancer of two teams":              {identity{Principal: "haproxy"}, 2, "", true, "400"},
		"a balancer that is another's member":  {identity{Principal: "envoy", Groups: inWeb}, 2, "", true, "400"},
		"a balancer that asks for other paths": {identity{Principal: "envoy"}, 2, "", false, "403"},
		"an anonymous client":                  {identity{}, 2, "", false, "403"},
	} {
		s, got := &Server{Teams: both[:c.teams], Admins: []string{"operator", "alice", "root"}}, ""
		team, err := s.teamOf(httptest.NewRequest(http.MethodGet, "/?team="+c.named, nil), c.who, c.endpoints)
		if refused, ok := errors.AsType[refusal](err); ok {
			got = strconv.Itoa(refused.status)
		} else {
			got = team.Name
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
