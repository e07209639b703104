package endpoint

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/server"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// named is an authenticator that takes the principal from the Name header. If checking is set, it calls that function first.
type named struct {
	auth.NoAuthentication
	checking func(*http.Request)
}

func (n named) Authenticate(r *http.Request) (auth.Principal, error) {
	if n.checking != nil {
		n.checking(r)
	}
	return auth.Principal{Name: r.Header.Get("Name")}, nil
}

// narrowMux returns a Mux whose gate has one seat in each class.
func narrowMux(a auth.Authenticator, routes ...Route) *Mux {
	mux := NewMux(a)
	mux.Gate = admit.New(admit.Config{Memory: 1 << 20, Seats: [...]int{1, 1, 1, 1, 1}})
	mux.Handle(routes...)
	return mux
}

func post(mux *Mux, path string, body io.Reader) *httptest.ResponseRecorder {
	w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, body)
	r.Header.Set("Content-Type", TypeJSON)
	mux.ServeHTTP(w, r)
	return w
}

func classOf(r *http.Request) string {
	if class, seated := admit.From(r.Context()).Seated(); seated {
		return class.String()
	}
	return "none"
}

func tellClass(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
	Text(w, http.StatusOK, classOf(r))
	return nil
}

func TestHalfClosedReadIsAnswered(t *testing.T) {
	t.Parallel()
	mux := narrowMux(named{}, Route{Path: "/state", Realm: "r", Handler: tellClass}, Route{Path: "/live", Realm: "r", Class: In(admit.Streams), Handler: tellClass})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for path, want := range map[string]int{"/state": http.StatusOK, "/live": statusHungUp} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ended, http.MethodGet, path, nil)
		r.Close = true
		if mux.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: got %d, want %d", path, w.Code, want)
		}
	}
}

func TestHalfClosedPostIsAnsweredUnlessItLasts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		stream := func(_ http.ResponseWriter, r *http.Request, _ auth.Principal) error {
			<-r.Context().Done()
			return r.Context().Err()
		}
		mux := narrowMux(named{}, Route{Path: "/call", Realm: "r", Class: ByType, Handler: tellClass}, Route{Path: "/stream", Realm: "r", Class: ByType, Handler: stream})
		for _, c := range []struct {
			path           string
			closes, lasted time.Duration
			status         int
		}{
			{"/call", 0, 0, http.StatusOK},
			{"/stream", 0, server.HalfCloseGrace, statusHungUp},
			{"/stream", time.Hour, time.Hour, statusHungUp},
		} {
			connected, hangUp := context.WithCancel(t.Context())
			if time.AfterFunc(c.closes, hangUp); c.closes == 0 {
				hangUp()
			}
			w, r, began := httptest.NewRecorder(), httptest.NewRequestWithContext(connected, http.MethodPost, c.path, nil), time.Now()
			r.Close = true
			if mux.ServeHTTP(w, r); w.Code != c.status || time.Since(began) != c.lasted {
				t.Errorf("%+v: got %d after %v", c, w.Code, time.Since(began))
			}
		}
	})
}

func TestRequestsHaveClasses(t *testing.T) {
	t.Parallel()
	mux := narrowMux(named{checking: func(r *http.Request) {
		if got := classOf(r); got != "strangers" {
			t.Errorf("credentials are checked in the class %s", got)
		}
	}},
		Route{Path: "/open", Handler: tellClass}, Route{Path: "/health", Exempt: true, Handler: tellClass},
		Route{Path: "/state", Realm: "r", Handler: tellClass}, Route{Path: "/kill", Realm: "r", Methods: []string{http.MethodPost}, Handler: tellClass},
		Route{Path: "/call", Realm: "r", Class: ByType, Handler: tellClass})
	text := func(n int) io.Reader { return strings.NewReader(strings.Repeat("x", n)) }
	for _, tt := range []struct {
		path string
		body io.Reader
		want string
	}{
		{"/open", nil, "strangers"},
		{"/health", nil, "none"},
		{"/state", nil, "reads"},
		{"/kill", nil, "changes"},
		{"/call", text(300), "agents"},
		{"/call", io.MultiReader(text(300)), "agents"}, // this body has no Content-Length
		{"/call", text(20_000), "changes"},
	} {
		if got := post(mux, tt.path, tt.body).Body.String(); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.path, got, tt.want)
		}
	}
	if s := mux.Gate.Stats(); s.Bytes != 0 || s.Open != 0 || s.Taken != [5]int{} {
		t.Errorf("finished requests still count: %+v", s)
	}
}

func TestRefusalsNameTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		mux := narrowMux(named{},
			Route{Path: "/wait", Realm: "r", Handler: func(http.ResponseWriter, *http.Request, auth.Principal) error { <-release; return nil }},
			Route{Path: "/apart", Realm: "r", Apart: " (apart)", Handler: tellClass},
			Route{Path: "/call", Realm: "r", Class: ByType, Handler: func(_ http.ResponseWriter, r *http.Request, who auth.Principal) error {
				if _, err := NewCalls().Read(r, who, &scheduler.Call{}); err != nil {
					return errors.New("a handler may hide the cause")
				}
				return nil
			}})
		go post(mux, "/wait", nil)
		synctest.Wait()
		for _, tt := range []struct {
			path, body  string
			status      int
			retry, text string
		}{
			{"/wait", "", http.StatusServiceUnavailable, "1", "class 'reads'"},
			{"/apart", "", http.StatusOK, "", "reads"},
			{"/call", strings.Repeat(" ", 2<<20), http.StatusRequestEntityTooLarge, "", "1 MiB"},
			{"/call", `{"accept":{"operations":[` + list(10_000, "{}") + `]}}`, http.StatusTooManyRequests, "10", "1 MiB"},
		} {
			w := post(mux, tt.path, strings.NewReader(tt.body))
			if w.Code != tt.status || w.Header().Get("Retry-After") != tt.retry || !strings.Contains(w.Body.String(), tt.text) {
				t.Errorf("%s: got %d %q, %v; want %d with %q", tt.path, w.Code, w.Body, w.Header(), tt.status, tt.text)
			}
		}
	})
}

func TestStrangersBodyTakesNoSeat(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		mux := narrowMux(named{}, Route{Path: "/state", Realm: "r", Handler: tellClass},
			Route{Path: "/open", Handler: func(_ http.ResponseWriter, r *http.Request, _ auth.Principal) error {
				_, err := io.ReadAll(r.Body)
				return err
			}})
		body, client := io.Pipe()
		defer client.Close()
		go post(mux, "/open", body)
		synctest.Wait()
		if w := post(mux, "/state", nil); w.Code != http.StatusOK {
			t.Errorf("got %d %s", w.Code, w.Body)
		}
	})
}

// If a client stops reading, its request doesn't count toward the gate's concurrency limit. If the gate sheds that request,
// the response ends.
func TestStalledReader(t *testing.T) {
	t.Parallel()
	tickets, ended := make(chan *admit.Ticket, 1), make(chan struct{})
	mux := narrowMux(named{}, Route{Path: "/short", Realm: "r", Handler: tellClass},
		Route{Path: "/endless", Realm: "r", Handler: func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
			defer close(ended)
			tickets <- admit.From(r.Context())
			for piece := make([]byte, 64<<20); ; { // more than the kernel will buffer
				if _, err := w.Write(piece); err != nil {
					return nil //nolint:nilerr // it's too late to send an error response
				}
			}
		}})
	server := httptest.NewServer(mux)
	defer server.Close()
	stalled, err := server.Client().Get(server.URL + "/endless") //nolint:noctx // closing the server ends the request
	if err != nil {
		t.Fatal(err)
	}
	defer stalled.Body.Close()
	if w := post(mux, "/short", nil); w.Code != http.StatusOK {
		t.Errorf("another read of the same principal: got %d %s", w.Code, w.Body)
	}
	if (<-tickets).Hold(2<<20) == nil {
		t.Fatal("the request wasn't shed")
	}
	<-ended
}

func TestReadResumesAfterEachPiece(t *testing.T) {
	t.Parallel()
	for class, want := range map[admit.Class]string{admit.Reads: "reads", admit.Streams: "none"} {
		post(narrowMux(named{}, Route{Path: "/", Realm: "r", Class: In(class), Handler: func(w http.ResponseWriter, r *http.Request, _ auth.Principal) error {
			_, err := w.Write(make([]byte, pieceSize))
			if got := classOf(r); got != want {
				t.Errorf("after a write in the class %s, the request has a seat in %s, want %s", class, got, want)
			}
			return err
		}}), "/", nil)
	}
}
