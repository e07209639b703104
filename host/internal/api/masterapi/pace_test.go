package masterapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/events"
	"github.com/mezzo-cluster/mezzo/host/internal/api/view"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop/clock"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

// idle is a master without agents or frameworks.
type idle struct {
	change.Master

	state *master.State
}

func (m idle) State() *master.State { return m.state }

func newIdle() *Endpoints {
	m := idle{state: master.New(master.Config{ID: "m"}, registry.NewState(), clock.Time{}).State()}
	reading, log := endpoint.NewAllowance(8), slog.New(slog.DiscardHandler)
	e := New(Config{
		Control: auth.NewControl(nil), Changes: change.NewSender(m, nil, nil, nil), Reading: reading, Feed: &Feed{},
		Subscribers: events.NewSubscribers(10, reading, log), Batches: &endpoint.Batches{}, Pacer: endpoint.NewPacer(),
	})
	e.Feed.Publish(m.state, nil)
	return e
}

// takeTurns takes all turns of a principal, until done is called.
func takeTurns(e *Endpoints, who auth.Principal) (done func()) {
	var all []*endpoint.PacedWriter
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		w := e.Pacer.Pace(nil, who)
		w.Begin()
		all = append(all, w)
	}
	return func() {
		for _, w := range all {
			w.End()
		}
	}
}

// Even a read that writes nothing waits for its principal's turn. Those of others don't.
func TestReadsOfOnePrincipalTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, began := newIdle(), make(chan string, 2)
		done := takeTurns(e, auth.Principal{Name: "mallory"})
		for _, name := range []string{"mallory", "shop"} {
			go func() {
				r := httptest.NewRequest(http.MethodGet, "/tasks", nil)
				_ = e.look(httptest.NewRecorder(), r, auth.Principal{Name: name}, "", func(http.ResponseWriter, *view.Viewer) error {
					began <- name
					return nil
				})
			}()
		}
		if synctest.Wait(); len(began) != 1 || <-began != "shop" {
			t.Error("exactly the other principal's read should have begun")
		}
		done()
		if synctest.Wait(); len(began) != 1 {
			t.Error("the read didn't get its turn")
		}
	})
}

// A snapshot waits for its principal's turn, and the stream doesn't keep that.
func TestSnapshotsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, who, w := newIdle(), auth.Principal{Name: "mallory"}, httptest.NewRecorder()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := takeTurns(e, who)
		go func() {
			_ = e.subscribe(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/api/v1", nil), who, endpoint.JSON)
		}()
		if synctest.Wait(); w.Body.Len() > 0 {
			t.Error("the snapshot didn't wait")
		}
		done()
		if synctest.Wait(); w.Body.Len() == 0 {
			t.Error("the snapshot didn't get its turn")
		}
		taken := make(chan func(), 1)
		go func() { taken <- takeTurns(e, who) }()
		if synctest.Wait(); len(taken) == 0 {
			t.Error("the stream still has a turn")
		}
		(<-taken)()
	})
}
