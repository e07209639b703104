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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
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

// slowLeader starts one response for each value that is sent on answer. The response bodies never end.
type slowLeader struct {
	asked  atomic.Int64
	answer chan struct{}
}

func (l *slowLeader) RoundTrip(r *http.Request) (*http.Response, error) {
	l.asked.Add(1)
	select {
	case <-l.answer:
		body, w := io.Pipe()
		context.AfterFunc(r.Context(), func() { w.Close() })
		return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// Without credentials, a request would wait at the leader in the same line as other teams' sign-ins.
func TestLeaderGetsTheCredentials(t *testing.T) {
	t.Parallel()
	leader := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Header.Get("Authorization")) }))
	defer leader.Close()
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/jobs", nil)
	r.Header = http.Header{"Authorization": {"Bearer token"}, "Connection": {"Authorization"}}
	err := (&Server{}).forward(r.Context(), w, r, "web", &url.URL{Scheme: "http", Host: leader.Listener.Addr().String()})
	if err != nil || w.Body.String() != "Bearer token" {
		t.Errorf("the leader got %q, error %v", w.Body, err)
	}
}

// The leader sees all clients of another scheduler as one source, and checks a source's unknown credentials in order.
func TestOneTeamCantFloodTheLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &slowLeader{answer: make(chan struct{})}
		s := &Server{Peers: l}
		send := func(team string) {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v2/events", nil)
			go func() {
				_ = s.forward(r.Context(), httptest.NewRecorder(), r, team, &url.URL{Scheme: "http", Host: "leader"})
			}()
		}
		expect := func(after string, want int64) {
			if synctest.Wait(); l.asked.Load() != want {
				t.Errorf("after %s, the leader has %d requests, want %d", after, l.asked.Load(), want)
			}
		}
		for range maxOpen {
			send("web")
		}
		expect("a flood", maxForwarded)
		l.answer <- struct{}{}
		expect("the start of a stream", maxForwarded+1)
		send("shop")
		expect("another team's request", maxForwarded+2)
	})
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

// A member can keep its own requests waiting for hours, by not reading the responses to earlier ones.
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
		s := &Server{Masters: unreachableMasters(t), Store: data, Teams: []*Team{team}}
		api := s.Handler()
		_, _ = s.remember("token", identity{Principal: "web", confirmed: time.Now(), Expires: time.Now().Add(5 * time.Second)})
		for range maxBusy {
			team.busy <- struct{}{}
		}
		defer time.AfterFunc(requestTime, func() { <-team.busy }).Stop()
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

func TestFormerMemberLosesItsTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		team := &Team{busy: make(chan struct{}, 1)}
		team.Routes.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(nil) })
		ctx, cancel := context.WithCancelCause(t.Context())
		go func() {
			_ = team.serve(stuckClient{httptest.NewRecorder(), time.NewTimer(time.Hour)}, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", nil))
		}()
		synctest.Wait()
		cancel(refusal{status: http.StatusUnauthorized})
		refused := time.Now()
		if team.busy <- struct{}{}; time.Since(refused) > 0 {
			t.Errorf("the next request waits for %s", time.Since(refused))
		}
	})
}

// A large body and a change of stored apps must not be in memory together. Other requests wait for neither.
func TestLargeRequestsAreServedOneAtATime(t *testing.T) {
	t.Parallel()
	for request, want := range map[string]int64{
		"PUT /v2/apps": 1, "DELETE /v2/deployments/1": 1, "GET /v2/apps": 2, "POST /v1/jobs": 2, "POST /v1/plan": 2,
	} {
		synctest.Test(t, func(t *testing.T) {
			team := &Team{busy: make(chan struct{}, maxBusy), large: make(chan struct{}, 1)}
			data, err := store.Open(store.Options{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
			if err != nil {
				t.Fatal(err)
			}
			defer data.Close()
			team.Team = &scheduler.Team{Store: data}
			var served atomic.Int64
			var serving sync.WaitGroup
			finish := make(chan struct{})
			team.Routes.HandleFunc("/", func(http.ResponseWriter, *http.Request) { served.Add(1); <-finish })
			send := func(method, path, body string) {
				serving.Go(func() {
					_ = team.serve(httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body)))
				})
				synctest.Wait()
			}
			send(http.MethodPost, "/v1/jobs", strings.Repeat(" ", largeBody+1))
			method, path, _ := strings.Cut(request, " ")
			if send(method, path, "{}"); served.Load() != want {
				t.Errorf("%s: %d requests are served at once, want %d", request, served.Load(), want)
			}
			close(finish)
			if serving.Wait(); served.Load() != 2 {
				t.Errorf("%s was never served", request)
			}
		})
	}
}

// promptLeader answers every request at once.
type promptLeader struct{}

func (promptLeader) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("jobs"))}, nil
}

// A forwarded response has no time limit, and counts toward the team's open requests until the client has read it.
func TestFormerMemberLosesForwardedResponse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		began := time.Now()
		time.AfterFunc(time.Second, func() { cancel(refusal{status: http.StatusUnauthorized}) })
		w, r := stuckClient{httptest.NewRecorder(), time.NewTimer(time.Hour)}, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil)
		if _ = (&Server{Peers: promptLeader{}}).forward(ctx, w, r, "web", &url.URL{}); time.Since(began) != time.Second {
			t.Errorf("the request was open for %s", time.Since(began))
		}
	})
}

func TestFormerMemberIsToldWhyItWasNotForwarded(t *testing.T) {
	t.Parallel()
	s, expired := &Server{}, refusal{status: http.StatusUnauthorized}
	for range maxForwarded {
		_, _ = s.forwarding.Take(t.Context(), "web", maxForwarded)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(expired)
	if err := s.forward(ctx, nil, httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), "web", nil); !errors.Is(err, expired) {
		t.Errorf("got %v", err)
	}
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
