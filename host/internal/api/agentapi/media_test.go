package agentapi

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// Anybody who can sign in can open many streams, and send a long record on each.
func TestLongRecordsAreCharged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e := &Endpoints{streams: endpoint.NewAllowance(maxStreams)}
		e.Calls = endpoint.NewCalls()
		e.Calls.Budget = endpoint.NewBudget(0)
		open := func(length int) (done func(), err error) {
			record := fmt.Sprintf("%d\n%*s", length, length, "{}")
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(record))
			r.Header = http.Header{"Content-Type": {endpoint.TypeRecordIO}, messageContentType: {endpoint.TypeJSON}}
			_, _, done, err = e.readCall(httptest.NewRecorder(), r, auth.Principal{Name: "web"})
			return done, err
		}
		var last func()
		for n := 0; ; n++ {
			done, err := open(maxRecord)
			if refusal, ok := errors.AsType[*endpoint.Error](err); ok && refusal.Status == http.StatusServiceUnavailable && n > 0 {
				break
			}
			if last = done; err != nil || n*maxRecord > 8<<20 {
				t.Fatalf("stream %d: got the error %v, want status 503 once the budget is full", n, err)
			}
		}
		if _, err := open(freeRecord / 2); err != nil {
			t.Errorf("a short record: %v", err)
		}
		last()
		if _, err := open(maxRecord); err != nil {
			t.Errorf("after a stream has ended: %v", err)
		}
	})
}
