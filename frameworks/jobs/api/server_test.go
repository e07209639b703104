package api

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

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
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

// Without credentials, a request would wait at the leader in the same line as other teams' sign-ins.
func TestLeaderGetsTheCredentials(t *testing.T) {
	t.Parallel()
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Authorization")) }))
	defer leader.Close()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/jobs", nil)
	r.Header = http.Header{"Authorization": {"Bearer token"}, "Connection": {"Authorization"}}
	err := (&Server{}).forward(w, r, &url.URL{Scheme: "http", Host: leader.Listener.Addr().String()})
	if err != nil || w.Body.String() != "Bearer token" {
		t.Errorf("the leader got %q, error %v", w.Body, err)
	}
}

// Errors quote parts of a request, such as an unknown field, and copy that text several times.
func TestEscapedSizeCoversQuotedText(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"\x7f", "\u0080", "\u2028", "\ue000", "\U000f0000", "\xff"} {
		if got, want := escapedSize([]byte(text)), len(strconv.Quote(text))-len(`""`); got < want {
			t.Errorf("%q counts as %d bytes, but has %d in quotes", text, got, want)
		}
	}
	if plain := "{\r\n\t\"größe\": \"大\"}"; escapedSize([]byte(plain)) != len(plain) {
		t.Errorf("%q counts as more than its length", plain)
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
		s := &Server{Masters: unreachableMasters(t), Store: data, Teams: []*Team{team}, Gate: admit.New(admit.Config{Memory: 1 << 20})}
		api := s.Handler()
		_, _ = s.remember("token", identity{Principal: "web", confirmed: time.Now(), Expires: time.Now().Add(5 * time.Second)})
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
		time.AfterFunc(time.Second, func() { cancel(refusal{status: http.StatusUnauthorized}) })
		w, r := stuckClient{httptest.NewRecorder(), time.NewTimer(time.Hour)}, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		s := &Server{Peers: promptLeader{}}
		if _ = s.admitted("web", func(w http.ResponseWriter, r *http.Request) error { return s.forward(w, r, &url.URL{}) })(w, r); time.Since(began) != 2*time.Second { // a second for its last words
			t.Errorf("the request was open for %s", time.Since(began))
		}
	})
}

// A panic in the new goroutine would end the scheduler for all teams.
func TestPanicReachesTheServer(t *testing.T) {
	t.Parallel()
	defer func() {
		if recover() == nil {
			t.Error("the panic was lost")
		}
	}()
	onOwnStack(func() { panic("bug") })
}
