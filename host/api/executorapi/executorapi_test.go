package executorapi

import (
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/api/stream"
)

// The first heartbeat comes only after 30 minutes.
func TestHeartbeat(t *testing.T) {
	t.Parallel()
	for open, want := range map[time.Duration]int{29 * time.Minute: 0, 61 * time.Minute: 2} {
		synctest.Test(t, func(t *testing.T) {
			s, w := stream.New(stream.DefaultLimit(), stream.NewPool(maxQueued)), httptest.NewRecorder()
			time.AfterFunc(open, s.Close)
			New(nil, nil, 30*time.Minute).serveEvents(t.Context(), w, s, endpoint.JSON)
			if got := strings.Count(w.Body.String(), `{"type":"HEARTBEAT"}`); got != want {
				t.Errorf("%d heartbeats in %v, want %d", got, open, want)
			}
		})
	}
}
