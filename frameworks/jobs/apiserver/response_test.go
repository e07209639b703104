package apiserver

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// largeService returns a team whose job "web" has a megabyte of endpoints, and a function that changes the team's state.
func largeService(t *testing.T) (*Team, func()) {
	s, err := store.Open(store.Options{Dir: t.TempDir(), API: "api", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	var leading sync.WaitGroup
	t.Cleanup(func() { leading.Wait(); s.Close() })
	commits := make(chan store.Commit, 1)
	leading.Go(func() { s.Lead(t.Context(), func(_ context.Context, c store.Commit) { commits <- c }) })
	commit, c := <-commits, job.Change{Jobs: []*job.Job{{Name: "web"}}}
	ports := slices.Repeat([]job.BoundPort{{Name: strings.Repeat("p", 62), Number: 31000, Protocol: "tcp"}}, 32)
	for n := range 300 {
		c.Instances = append(c.Instances, &job.Instance{ID: fmt.Sprint(n), Job: "web", Phase: job.Running, Ports: ports})
	}
	return &Team{Directory: &discovery.Directory{Store: s, Team: "team"}}, func() {
		if err := commit("team", c); err != nil {
			t.Fatal(err)
		}
		c = job.Change{}
	}
}

func TestEndpointsKeepNoOldState(t *testing.T) {
	t.Parallel()
	team, change := largeService(t)
	change()
	if _, err := team.Directory.Watch(t.Context(), "web", discovery.Outside, ""); err != nil {
		t.Fatal(err)
	}
	state, _ := team.Directory.Store.State("team")
	old := weak.Make(state)
	change()
	if runtime.GC(); old.Value() != nil {
		t.Error("the state of the last request is still in memory")
	}
	runtime.KeepAlive(team)
}

// pacedClient is a slow client. It accepts one write of the response for each value sent on the read channel.
type pacedClient struct {
	*httptest.ResponseRecorder

	read chan struct{}
}

func (c pacedClient) Write(b []byte) (int, error) {
	<-c.read
	return c.Body.Write(b)
}

func TestSlowReaderHasNoSeatAndGetsEverything(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const pieces, size = 10, 2 << 20
		s, w := &Server{Gate: NewGate(0)}, pacedClient{httptest.NewRecorder(), make(chan struct{})}
		go s.admitted("web", func(w http.ResponseWriter, _ *http.Request) error {
			for range pieces {
				if _, err := w.Write(make([]byte, size)); err != nil || s.Gate.Stats().Taken[admit.Reads] != 1 {
					t.Errorf("after a write: %v, %+v", err, s.Gate.Stats())
				}
			}
			return nil
		}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/jobs", nil))
		for range pieces {
			time.Sleep(writeTime / 2)
			if stats := s.Gate.Stats(); stats.Taken[admit.Reads] != 0 || stats.Bytes/renderMemory != 3 {
				t.Errorf("while the client doesn't read: %+v", stats)
			}
			w.read <- struct{}{}
		}
		if synctest.Wait(); w.Body.Len() != pieces*size || s.Gate.Stats().Bytes != 0 {
			t.Errorf("the client got %d bytes, and the gate has %+v", w.Body.Len(), s.Gate.Stats())
		}
	})
}

func TestUnreadResponsesAreShed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Gate: admit.New(admit.Config{Memory: 10 << 20})}
		var open atomic.Int64
		for range 20 {
			go s.admitted("web", func(w http.ResponseWriter, _ *http.Request) error {
				open.Add(1)
				defer open.Add(-1)
				_, _ = w.Write(make([]byte, 1<<20))
				return nil
			}).ServeHTTP(stuckClient{httptest.NewRecorder(), time.NewTimer(time.Hour)}, httptest.NewRequest(http.MethodGet, "/v1/endpoints/web", nil))
		}
		if time.Sleep(time.Second); open.Load() != 9 {
			t.Errorf("%d unread responses of a megabyte are in memory, want 9", open.Load())
		}
		if time.Sleep(writeTime); open.Load() != 0 {
			t.Errorf("%d writes have outlasted their deadline", open.Load())
		}
	})
}
