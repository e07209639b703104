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
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
)

// Anybody who can sign in can open many streams, and send a long record on each.
func TestLongRecordsAreCharged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		e, gate := &Endpoints{}, admit.New(admit.Config{Memory: 8 << 20})
		e.Calls = endpoint.NewCalls()
		open := func(length int) (done func(), err error) {
			record := fmt.Sprintf("%d\n%*s", length, length, "{}")
			ticket, err := gate.Admit(t.Context(), admit.Agents, "web", 0)
			if err != nil {
				return nil, err
			}
			r := httptest.NewRequestWithContext(ticket.Context(), http.MethodPost, "/", strings.NewReader(record))
			r.Header = http.Header{"Content-Type": {endpoint.TypeRecordIO}, messageContentType: {endpoint.TypeJSON}}
			if _, _, done, err = e.readCall(httptest.NewRecorder(), r, auth.Principal{Name: "web"}); err != nil {
				ticket.Done()
				return nil, err
			}
			done() // the buffer stays
			return ticket.Done, nil
		}
		var last func()
		for n := 0; ; n++ {
			done, err := open(maxRecord)
			if refusal, ok := errors.AsType[*admit.Refusal](err); ok && refusal.Status == http.StatusTooManyRequests && n > 0 {
				break
			}
			if last = done; err != nil || n*maxRecord > 8<<20 {
				t.Fatalf("stream %d: got the error %v, want status 429 once the ledger is full", n, err)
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
