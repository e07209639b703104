package scheduler

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/mezzo-cluster/mezzo/host/internal/api/change"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/loop"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// stepped is a master that only the test can change. It calls queued for each event.
type stepped struct {
	machine *master.Master
	queued  func()
}

func (m *stepped) State() *master.State { return m.machine.State() }

func (m *stepped) Enqueue(context.Context, master.Event) error {
	m.queued()
	return nil
}

func (m *stepped) subscribe(id string) {
	info := &mesos.FrameworkInfo{Id: &mesos.FrameworkID{Value: &id}}
	for _, effect := range m.machine.Step(loop.Time{}, master.Subscribe{Stream: master.StreamID(id), Info: info}) {
		if commit, ok := effect.(master.Commit); ok {
			m.machine.Step(loop.Time{}, master.Committed{ID: commit.ID})
		}
	}
}

// Waiting calls must not hold on to old state: a tenant can make thousands of calls wait, and replace all its tasks again and again in the
// meantime.
func TestWaitingCallsKeepNoState(t *testing.T) {
	t.Parallel()
	m, replies := &stepped{machine: master.New(master.Config{ID: "m"}, registry.NewState(), loop.Time{})}, change.NewReplies()
	e := New(Config{
		Master: m, Changes: change.NewSender(m, auth.NewAuditor(slog.New(slog.DiscardHandler)), replies, nil),
		Control: auth.NewControl(nil), Calls: endpoint.NewCalls(),
	})
	m.subscribe("f")
	old, kept := weak.Make(m.State()), true
	m.queued = func() {
		m.subscribe("other")
		runtime.GC()
		kept = old.Value() != nil
		replies.Abandon()
	}
	r := httptest.NewRequest(http.MethodPost, Path, strings.NewReader(`{"type": "SUPPRESS", "framework_id": {"value": "f"}}`))
	r.Header.Set("Content-Type", endpoint.TypeJSON)
	r.Header.Set(streamHeader, "f")
	if err := e.Handle(httptest.NewRecorder(), r, auth.Anonymous); kept {
		t.Errorf("a call kept an old state in memory while it waited; the response is %v", err)
	}
}

// A heavy SUBSCRIBE can take the master milliseconds, so it must keep its seats until the master has answered it.
func TestHeavySubscriptionsCountUntilAnswered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var queued atomic.Int64
		m := &stepped{machine: master.New(master.Config{ID: "m"}, registry.NewState(), loop.Time{}), queued: func() { queued.Add(1) }}
		e := New(Config{
			Master: m, Changes: change.NewSender(m, auth.NewAuditor(slog.New(slog.DiscardHandler)), change.NewReplies(), nil),
			Control: auth.NewControl(nil), Calls: endpoint.NewCalls(), Log: slog.New(slog.DiscardHandler),
		})
		body := `{"type": "SUBSCRIBE", "subscribe": {"framework_info": {"user": "u", "name": "n"}, "offer_constraints": {"role_constraints": {"*":
			{"groups": [` + strings.Repeat("{},", 3000) + `{}]}}}}}`
		config := admit.Defaults()
		config.Seats[admit.Streams] = 2
		gate := admit.New(config)
		subscribe := func(ctx context.Context) {
			ticket, _ := gate.Admit(ctx, admit.Changes, "mallory", 0) // it has room
			defer ticket.Done()
			defer func() {
				if err, _ := recover().(error); err != nil && !errors.Is(err, http.ErrAbortHandler) {
					t.Error(err)
				}
			}()
			r := httptest.NewRequestWithContext(ticket.Context(), http.MethodPost, Path, strings.NewReader(body))
			r.Header.Set("Content-Type", endpoint.TypeJSON)
			_ = e.Handle(httptest.NewRecorder(), r, auth.Principal{Name: "mallory"})
		}
		expect := func(when string, want int64) {
			for range 5 {
				ctx, hangUp := context.WithCancel(t.Context())
				go subscribe(ctx)
				synctest.Wait()
				hangUp()
				synctest.Wait()
			}
			if got := queued.Load(); got != want {
				t.Errorf("%s, %d calls have reached the master, want %d", when, got, want)
			}
		}
		expect("without answers", 2)
		e.Streams().CloseAll()
		synctest.Wait()
		expect("after the answers", 4)
		e.Streams().CloseAll()
	})
}
