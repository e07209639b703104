package agentapi

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/about"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// stalled is the response for a client that doesn't read until the channel is closed.
type stalled struct {
	http.ResponseWriter

	reads chan struct{}
}

func (s stalled) Write(b []byte) (int, error) {
	<-s.reads
	return len(b), nil
}

func TestListingsOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, w := New(Config{}), stalled{reads: make(chan struct{})}
		working := make(chan *turnWriter, 3)
		list := func(name string) {
			out, err := e.inTurn(w, httptest.NewRequest(http.MethodGet, "/files/browse", nil), auth.Principal{Name: name})
			if err != nil {
				t.Error(err)
			}
			working <- out
		}
		list("mallory")
		first := <-working
		go list("mallory")
		list("shop")
		(<-working).end()
		if synctest.Wait(); len(working) > 0 {
			t.Fatal("two listings of one principal work at the same time")
		}
		go first.Write(nil)
		(<-working).end() // while the first one waits for its client
		close(w.reads)
		synctest.Wait()
		first.end()
	})
}

func TestDownloadsOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Reading: endpoint.NewAllowance(8), About: &about.Daemon{Control: auth.NewControl(nil), LogFile: "agentapi.go"}})
		routes, who := e.Routes(), auth.Principal{Name: "mallory"}
		download := routes[slices.IndexFunc(routes, func(r endpoint.Route) bool { return r.Path == "/files/download" })].Handler
		leave, _ := e.downloads.Admit(t.Context(), who)
		ended := make(chan error, 1)
		go func() {
			ended <- download(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/files/download?path=/slave/log", nil), who)
		}()
		if synctest.Wait(); len(ended) > 0 {
			t.Error("the download didn't wait")
		}
		leave()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestLookupsOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{})
		_, _ = e.opening.TakeBriefly(t.Context(), "mallory", 1, openTurn) // it hangs
		for _, c := range []struct {
			name  string
			waits time.Duration
		}{{"shop", 0}, {"mallory", openTurn}} {
			began := time.Now()
			if _, _, err := e.openIn(t.Context(), auth.Principal{Name: c.name}, ".", "missing"); err == nil || time.Since(began) != c.waits {
				t.Errorf("%s gets %v after %v, want an error after %v", c.name, err, time.Since(began), c.waits)
			}
		}
	})
}

// idle is an agent without tasks.
type idle struct{ Agent }

func (idle) State() *agent.State { return &agent.State{} }

// After a few large objects, a read of the state waits for its principal's turn. Other principals' reads don't wait.
func TestStatesOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Agent: idle{}, Reading: endpoint.NewAllowance(8), Control: auth.NewControl(nil)})
		ended := make(chan string, 3)
		read := func(name string, frameworkSize, taskSize int) {
			v, done, err := e.viewer(t.Context(), httptest.NewRecorder(), auth.Principal{Name: name})
			if err != nil {
				t.Error(err)
				return
			}
			defer done()
			f := v.framework(t.Context(), &agent.Framework{Info: make([]byte, frameworkSize)})
			_ = slices.Collect(v.tasks(t.Context(), f, []*agent.Task{{Info: make([]byte, taskSize)}}))
			ended <- name
		}
		leave, _ := e.viewing.Admit(t.Context(), auth.Principal{Name: "mallory"})
		go read("mallory", turnSize, 0)
		go read("mallory", 0, turnSize)
		go read("shop", turnSize, turnSize)
		if synctest.Wait(); len(ended) != 1 || <-ended != "shop" {
			t.Error("exactly the other principal's response should have ended")
		}
		leave()
	})
}

// unread is an agent that fails the test if somebody gets its state.
type unread struct {
	Agent

	t *testing.T
}

func (u unread) State() *agent.State {
	u.t.Error("a request has taken the state before its turn")
	return nil
}

// Any number of requests can wait for their turn. If they had the state, each could keep another old one in memory.
func TestWaitingReadsHaveNoState(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Agent: unread{t: t}, Reading: endpoint.NewAllowance(1), Control: auth.NewControl(nil)})
		who := auth.Principal{Name: "mallory"}
		leave, _ := e.Reading.Admit(t.Context(), who)
		defer leave()
		for _, c := range e.calls {
			if c.older == nil || c.path == "/files/download" { // downloads have no such turns
				continue
			}
			if c.older(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, c.path+"?path=x", nil), who) == nil {
				t.Errorf("%s didn't wait for its turn", c.path)
			}
		}
	})
}
