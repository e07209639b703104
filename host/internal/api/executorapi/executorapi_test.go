package executorapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/api/stream"
)

// The first heartbeat comes only after 30 minutes.
func TestHeartbeat(t *testing.T) {
	t.Parallel()
	for open, want := range map[time.Duration]int{29 * time.Minute: 0, 61 * time.Minute: 2} {
		synctest.Test(t, func(t *testing.T) {
			s, w := stream.Open(t.Context()), httptest.NewRecorder()
			time.AfterFunc(open, s.Close)
			New(nil, nil, 30*time.Minute).serveEvents(t.Context(), w, s, endpoint.JSON)
			if got := strings.Count(w.Body.String(), `{"type":"HEARTBEAT"}`); got != want {
				t.Errorf("%d heartbeats in %v, want %d", got, open, want)
			}
		})
	}
}

// recovering is an agent that counts how often it's asked for its state.
type recovering struct {
	Agent

	done  chan struct{}
	asked int
}

func (r *recovering) Recovered() <-chan struct{} { return r.done }

func (r *recovering) State() *agent.State {
	r.asked++
	return nil
}

// Thousands of calls can wait, from executors or strangers. They must not take CPU time from the recovery.
func TestCallsSleepWhileAgentRecovers(t *testing.T) {
	t.Parallel()
	for after, want := range map[time.Duration]bool{patience / 2: false, 2 * patience: true} {
		synctest.Test(t, func(t *testing.T) {
			a, began := &recovering{done: make(chan struct{})}, time.Now()
			defer time.AfterFunc(after, func() { close(a.done) }).Stop()
			_, err := New(a, nil, 0).authenticate(httptest.NewRequest(http.MethodPost, path, nil), func() bool { return false })
			if waited := time.Since(began); (err != nil) != want || waited != min(after, patience) || a.asked > 1 {
				t.Errorf("with a recovery of %v: got %v after %v and %d looks at the state", after, err, waited, a.asked)
			}
		})
	}
}
