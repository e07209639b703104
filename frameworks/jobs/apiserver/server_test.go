package apiserver

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/access"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/internal/server/rest"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// The first team must not get the jobs and secrets that were meant for another.
func TestWhichTeamGetsARequest(t *testing.T) {
	t.Parallel()
	both := []*Team{
		{
			Team: &scheduler.Team{Name: "web", Principal: "web"}, Members: []string{"group:web"}, Balancers: []string{"haproxy"},
			Viewers: []string{"vera"}, Deployers: map[string][]string{"ci": {"shop"}},
		},
		{Team: &scheduler.Team{Name: "ops", Principal: "operator"}, Members: []string{"alice", "bob", "group:ops"}, Balancers: []string{"haproxy", "envoy"}},
	}
	inWeb := []string{"web"}
	for name, c := range map[string]struct {
		who       remoteauth.Identity
		teams     int
		named     string
		endpoints bool
		want      string // a team or a status
	}{
		"an admin who is a team's principal":   {remoteauth.Identity{Principal: "operator", Groups: inWeb}, 2, "", false, "ops"},
		"an admin who is a member":             {remoteauth.Identity{Principal: "alice"}, 2, "", false, "ops"},
		"an admin who names another team":      {remoteauth.Identity{Principal: "alice"}, 2, "web", false, "web"},
		"an admin without a team":              {remoteauth.Identity{Principal: "root"}, 2, "", false, "400"},
		"an admin of the only team":            {remoteauth.Identity{Principal: "root"}, 1, "", false, "web"},
		"a member of two teams":                {remoteauth.Identity{Principal: "bob", Groups: inWeb}, 2, "", false, "400"},
		"a member of two teams who names one":  {remoteauth.Identity{Principal: "bob", Groups: inWeb}, 2, "ops", false, "ops"},
		"a member who names another team":      {remoteauth.Identity{Principal: "bob"}, 2, "web", false, "web"},
		"a balancer of one team":               {remoteauth.Identity{Principal: "envoy"}, 2, "", true, "ops"},
		"a balancer of two teams":              {remoteauth.Identity{Principal: "haproxy"}, 2, "", true, "400"},
		"a balancer that is another's member":  {remoteauth.Identity{Principal: "envoy", Groups: inWeb}, 2, "", true, "400"},
		"a balancer that asks for other paths": {remoteauth.Identity{Principal: "envoy"}, 2, "", false, "403"},
		"a deployer":                           {remoteauth.Identity{Principal: "ci"}, 2, "", false, "web"},
		"a deployer that is another's member":  {remoteauth.Identity{Principal: "ci", Groups: []string{"ops"}}, 2, "", false, "400"},
		"a viewer":                             {remoteauth.Identity{Principal: "vera"}, 2, "", false, "web"},
		"a viewer that is another's member":    {remoteauth.Identity{Principal: "vera", Groups: []string{"ops"}}, 2, "", false, "ops"},
		"an outsider whom a rule shows a team": {remoteauth.Identity{Principal: "auditor"}, 2, "", false, "ops"},
		"an outsider of the only team":         {remoteauth.Identity{Principal: "mallory"}, 1, "", false, "web"},
		"an outsider who names no real team":   {remoteauth.Identity{Principal: "mallory"}, 1, "nope", false, "403"},
		"an anonymous client":                  {remoteauth.Identity{}, 2, "", false, "403"},
	} {
		s, got := &Server{}, ""
		s.roster.Store(&Roster{Teams: both[:c.teams], Admins: []string{"operator", "alice", "root"}})
		s.policies = access.NewPolicies(func(context.Context, string, remoteauth.Question) (remoteauth.Answer, error) {
			filter := authorizer.Never()
			if c.who.Principal == "auditor" {
				filter = authorizer.Compare(authorizer.Eq, authorizer.Field("team"), authorizer.Const(authorizer.StringValue("ops")))
			}
			return remoteauth.Answer{GovernsJobs: true, Filter: &filter}, nil
		}, &s.rosters)
		path := "/"
		if c.endpoints {
			path = api.EndpointsPath + "site"
		}
		team, err := s.chooseTeam(httptest.NewRequest(http.MethodGet, path+"?team="+c.named, nil), access.Caller{Identity: c.who})
		if refused, ok := errors.AsType[rest.Error](err); ok {
			got = strconv.Itoa(refused.Status)
		} else {
			got = team.Name
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestWaitingRequestEndsWithItsCredentials(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		data, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		var leading sync.WaitGroup
		t.Cleanup(func() { leading.Wait(); data.Close() })
		leads := make(chan struct{})
		leading.Go(func() { data.Lead(t.Context(), func(context.Context, store.Commit) { close(leads) }) })
		<-leads
		team := &Team{Team: &scheduler.Team{Name: "web", Principal: "web"}}
		team.Routes.HandleFunc("DELETE /job", func(http.ResponseWriter, *http.Request) { t.Error("the request was served") })
		expires := time.Now().Add(5 * time.Second)
		masters := pipedMasters(t, func(w http.ResponseWriter, _ *http.Request) {
			who := remoteauth.Identity{Principal: "web", Expires: expires}
			if !time.Now().Before(expires) {
				who = remoteauth.Identity{Problem: "the credentials have expired"}
			}
			_ = rest.Reply(w, who, nil)
		})
		s := &Server{Masters: masters, Store: data, Gate: admit.New(admit.Config{Memory: 1 << 20})}
		s.SetRoster(&Roster{Teams: []*Team{team}})
		api := s.Handler()
		ahead, _ := s.Gate.Admit(t.Context(), admit.Changes, "web", 0) // takes the only seat
		defer time.AfterFunc(admit.MaxWait-time.Second, ahead.Done).Stop()
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodDelete, "/job", nil)
		r.Header.Set("Authorization", "token")
		if api.ServeHTTP(w, r); !strings.Contains(w.Body.String(), "credentials") || w.Code == http.StatusOK {
			t.Errorf("got status %d: %s", w.Code, w.Body)
		}
	})
}

// stuckClient reads nothing. A write to it ends only at the deadline.
type stuckClient struct {
	*httptest.ResponseRecorder

	deadline *time.Timer
}

func (c stuckClient) SetWriteDeadline(at time.Time) error {
	c.deadline.Reset(time.Until(at))
	return nil
}

func (c stuckClient) Write([]byte) (int, error) {
	<-c.deadline.C
	return 0, net.ErrClosed
}

// promptLeader answers every request at once.
type promptLeader struct{}

func (promptLeader) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(strings.Repeat("jobs", 1<<20)))}, nil
}

func TestFormerMemberLosesForwardedResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		began := time.Now()
		time.AfterFunc(time.Second, func() { cancel(rest.Error{Status: http.StatusUnauthorized}) })
		w, r := stuckClient{httptest.NewRecorder(), time.NewTimer(time.Hour)}, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		s := &Server{}
		forward := func(w http.ResponseWriter, r *http.Request) error {
			return rest.Forward(w, r, &url.URL{}, promptLeader{})
		}
		if _ = s.admitted("web", forward)(w, r); time.Since(began) != 2*time.Second { // a second for its last words
			t.Errorf("the request was open for %s", time.Since(began))
		}
	})
}

// Somebody from the same identity provider, but in no team, must not push out the credentials that teams need during an outage.
func TestOnlyListedPrincipalsAreRemembered(t *testing.T) {
	t.Parallel()
	s := &Server{}
	s.SetRoster(&Roster{Admins: []string{"operator"}, Teams: []*Team{
		{Team: &scheduler.Team{Principal: "web"}, Members: []string{"alice"}, Balancers: []string{"proxy"}},
	}})
	s.Handler()
	for principal, want := range map[string]bool{"operator": true, "web": true, "alice": true, "proxy": true, "mallory": false} {
		if got := s.signIn.Remember(remoteauth.Identity{Principal: principal}); got != want {
			t.Errorf("%s is remembered: %v", principal, got)
		}
	}
}
