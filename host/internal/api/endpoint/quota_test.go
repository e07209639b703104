package endpoint

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// named authenticates callers by the header Name.
type named struct{ auth.NoAuthentication }

func (named) Authenticate(r *http.Request) (auth.Principal, error) {
	return auth.Principal{Name: r.Header.Get("Name")}, nil
}

func TestOpenRequestsAreLimited(t *testing.T) {
	t.Parallel()
	mux := NewMux(named{})
	mux.LimitOpen(2, nil)
	entered, release := make(chan struct{}), make(chan struct{})
	mux.Handle(Route{Path: "/stream", Realm: "r", Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error {
		entered <- struct{}{}
		<-release
		return nil
	}})
	ended := make(chan int)
	ask := func(name string) {
		r := httptest.NewRequest(http.MethodGet, "/stream", nil)
		r.Header.Set("Name", name)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, r)
		ended <- w.Code
	}
	for _, name := range []string{"a", "a", "b", "", "", ""} {
		go ask(name)
		<-entered
	}
	go ask("a")
	if got := <-ended; got != http.StatusTooManyRequests {
		t.Errorf("third request: got %d, want %d", got, http.StatusTooManyRequests)
	}
	release <- struct{}{}
	<-ended
	close(release)
	for range 5 {
		<-ended
	}
	if len(mux.quota.open) != 0 {
		t.Errorf("finished requests are still counted: %v", mux.quota.open)
	}
}

func TestLongRequestsAreLimited(t *testing.T) {
	t.Parallel()
	q, who := &quota{limit: 2500, budget: NewBudget(64 << 20), open: map[string]int{}}, auth.Principal{Name: "a"}
	admitted := func(r *http.Request) (n int) {
		for ; ; n++ {
			leave, err := q.enter(r, who)
			if err != nil {
				return n
			}
			defer leave() //nolint:gocritic,revive // all stay open until the end
		}
	}
	if n := admitted(httptest.NewRequest(http.MethodGet, "/state?"+strings.Repeat("x", 16<<10), nil)); n > 2000 {
		t.Errorf("%d requests with a long URL can be open", n)
	}
	ordinary := httptest.NewRequest(http.MethodPost, "/api/v1/scheduler", nil)
	ordinary.Header = http.Header{"Authorization": {strings.Repeat("x", 2<<10)}, "Content-Type": {TypeJSON}, "Accept": {TypeJSON}}
	const frameworks = 1500
	q.budget.SetStored(who.Name, frameworks*4200+forCalls) // each is the stream of a framework
	if n := admitted(ordinary); n < frameworks || n > frameworks+100 {
		t.Errorf("%d ordinary requests can be open, want about %d", n, frameworks)
	}
	if q.budget.SetStored(who.Name, 0); len(q.budget.of) > 0 {
		t.Errorf("finished requests still count: %+v", q.budget.of["a"])
	}
}
