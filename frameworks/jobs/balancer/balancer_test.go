package balancer

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// proxyTo returns the handler for a job with one instance.
func proxyTo(t *testing.T, instance net.Listener) http.Handler {
	t.Helper()
	scheduler := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("tag") != "" {
			<-r.Context().Done()
		}
		host, port, _ := net.SplitHostPort(instance.Addr().String())
		fmt.Fprintf(w, `{"tag": "1", "endpoints": [{"address": %q, "ports": [{"number": %s}]}]}`, host, port)
	}))
	t.Cleanup(scheduler.Close)
	login, err := leader.New(leader.Config{Masters: []string{scheduler.URL}})
	if err != nil {
		t.Fatal(err)
	}
	client, err := api.NewClient(login, []string{scheduler.URL}, "")
	if err != nil {
		t.Fatal(err)
	}
	h, err := New(t.Context(), client, "web", "")
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func TestOnlyRequestsWithoutABodyCanSwitchProtocols(t *testing.T) {
	t.Parallel()
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Asked-For", r.Header.Get("Upgrade"))
	}))
	defer instance.Close()
	b := newBalancer("")
	b.targets.Store(&[]string{instance.Listener.Addr().String()})
	for body, want := range map[io.Reader]string{nil: "websocket", strings.NewReader("data"): ""} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "/", body)
		r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {"websocket"}}
		answer, err := b.RoundTrip(r)
		if err != nil {
			t.Fatal(err)
		}
		if answer.Body.Close(); answer.Header.Get("Asked-For") != want {
			t.Errorf("the instance was asked to switch to %q, want %q", answer.Header.Get("Asked-For"), want)
		}
	}
}

func TestHeadersOfInstancesAreLimited(t *testing.T) {
	t.Parallel()
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Echo", r.Header.Get("Echo"))
	}))
	defer instance.Close()
	b := newBalancer("")
	b.targets.Store(&[]string{instance.Listener.Addr().String()})
	for size, passes := range map[int]bool{maxHeader - 1<<10: true, maxHeader: false} {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Header.Set("Echo", strings.Repeat("x", size))
		answer, err := b.RoundTrip(r)
		if err == nil {
			answer.Body.Close()
		}
		if (err == nil) != passes {
			t.Errorf("a field of %d bytes: got the error %v", size, err)
		}
	}
}

// statuses records the statuses of a response, including informational ones.
type statuses struct {
	http.ResponseWriter

	sent []int
}

func (s *statuses) WriteHeader(status int) { s.sent = append(s.sent, status) }

func TestProxyAsksForTheBodyItself(t *testing.T) {
	t.Parallel()
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusEarlyHints)
		_, _ = io.Copy(w, r.Body)
	}))
	defer instance.Close()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader("data"))
	r.Header.Set("Expect", "100-continue")
	w := &statuses{ResponseWriter: httptest.NewRecorder()}
	proxyTo(t, instance.Listener).ServeHTTP(w, r)
	if want := []int{http.StatusContinue, http.StatusEarlyHints, http.StatusOK}; !slices.Equal(w.sent, want) {
		t.Errorf("the client got the statuses %v, want %v", w.sent, want)
	}
}

func TestClientsCantFloodTheLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		fail := badGateway(slog.New(slog.NewTextHandler(&log, nil)))
		for range 100 {
			w := httptest.NewRecorder()
			if fail(w, httptest.NewRequest(http.MethodGet, "/", nil), errors.New(strings.Repeat("a", maxHeader))); w.Code != http.StatusBadGateway {
				t.Fatalf("the status is %d", w.Code)
			}
		}
		if log.Len() == 0 || log.Len() > 1000 {
			t.Errorf("the log has %d bytes", log.Len())
		}
	})
}

func TestInstancesDontGetSessionsOfTheWebUI(t *testing.T) {
	t.Parallel()
	instance := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Got"] = r.Header["Cookie"]
	}))
	defer instance.Close()
	proxy := proxyTo(t, instance.Listener)
	for _, c := range []struct{ sent, want []string }{
		{[]string{"mezzo-session-5050=secret"}, nil},
		{[]string{`__Host-mezzo-session=secret; cart={"a": 1}; mezzo-session-attempt-5050=state=s; b=2`}, []string{`cart={"a": 1}; b=2`}},
		{[]string{"a=mezzo-session", "mezzo-session-5050=secret"}, []string{"a=mezzo-session"}},
		{[]string{"a=1;b=2", "c"}, []string{"a=1;b=2", "c"}},
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", nil)
		r.Header["Cookie"] = c.sent
		if proxy.ServeHTTP(w, r); w.Code != http.StatusOK || !slices.Equal(w.Header()["Got"], c.want) {
			t.Errorf("of %q, the instance got %q, want %q; status %d", c.sent, w.Header()["Got"], c.want, w.Code)
		}
	}
}
