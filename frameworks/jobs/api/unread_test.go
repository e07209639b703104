package api

import (
	"context"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"weak"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

// slowClient sends the size of each response on size, and then blocks until hangUp is closed.
type slowClient struct {
	*httptest.ResponseRecorder

	size   chan int
	hangUp chan struct{}
}

func (c slowClient) Write(b []byte) (int, error) {
	c.size <- len(b)
	<-c.hangUp
	return len(b), nil
}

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

func TestSlowClientsKeepFewEndpoints(t *testing.T) {
	t.Parallel()
	team, change := largeService(t)
	var clients sync.WaitGroup
	client := slowClient{size: make(chan int), hangUp: make(chan struct{})}
	ask := func() int {
		r, w := httptest.NewRequest("GET", "/", nil), slowClient{httptest.NewRecorder(), client.size, client.hangUp}
		r.SetPathValue("name", "web")
		clients.Go(func() {
			if team.endpoints(w, r) != nil {
				w.size <- 0
			}
		})
		return <-w.size
	}
	change()
	for range 50 {
		if ask() == 0 {
			t.Error("clients that share a list are refused")
		}
	}
	kept := 0
	for range 50 {
		change()
		kept += ask()
	}
	if kept > maxUnread {
		t.Errorf("slow clients keep %d MiB", kept>>20)
	}
	close(client.hangUp)
	if clients.Wait(); ask() == 0 {
		t.Error("clients are still refused after the slow ones have left")
	}
	clients.Wait()
}

func TestEndpointsKeepNoOldState(t *testing.T) {
	t.Parallel()
	team, change := largeService(t)
	change()
	if _, err := team.Directory.Watch(t.Context(), "web", ""); err != nil {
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
