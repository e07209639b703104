package api_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// stuck is a response that the client doesn't read.
type stuck struct {
	*httptest.ResponseRecorder

	writing, release chan struct{}
}

func (s stuck) Write(p []byte) (int, error) {
	s.writing <- struct{}{}
	<-s.release
	return len(p), nil
}

// Each response with the state that isn't read keeps an old state in memory, so a principal can have only a few of
// them.
func TestFewStatesAreReadAtATime(t *testing.T) {
	t.Parallel()
	agent := api.NewAgent(api.AgentConfig{
		Common: api.Common{Control: auth.NewControl(nil), Authenticator: basic(t), Log: slog.New(slog.DiscardHandler)},
		Agent:  newMachine(t, nil),
	})
	for name, tt := range map[string]struct {
		api   http.Handler
		paths []string
	}{
		"master": {newCluster(t, options{authn: basic(t)}).api, []string{"/state", "/tasks", "/metrics"}},
		"agent":  {agent, []string{"/state", "/metrics", "/metrics/snapshot", "/containerizer/debug"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fewStatesAreRead(t, tt.api, tt.paths)
		})
	}
}

func fewStatesAreRead(t *testing.T, api http.Handler, paths []string) {
	t.Helper()
	ask := func(w http.ResponseWriter, name, path string, patience time.Duration) {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		r := httptest.NewRequestWithContext(ctx, http.MethodGet, path, nil)
		r.SetBasicAuth(name, name[:1])
		api.ServeHTTP(w, r)
	}
	s := stuck{httptest.NewRecorder(), make(chan struct{}), make(chan struct{})}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() { ask(s, "alice", "/state", time.Minute) })
		<-s.writing
	}
	for _, path := range paths {
		for name, want := range map[string]bool{"alice": false, "bob": true} {
			w := httptest.NewRecorder()
			ask(w, name, path, 200*time.Millisecond)
			if got := w.Code == http.StatusOK; got != want {
				t.Errorf("%s as %s, while alice reads 8 others: got %d %s", path, name, w.Code, w.Body)
			}
		}
	}
	close(s.release)
	all.Wait()
}
