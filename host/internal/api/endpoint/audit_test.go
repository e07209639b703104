package endpoint

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

func TestAuditedCallsAreSlowedDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		audit, mux := auth.NewAuditor(slog.New(slog.NewTextHandler(&log, nil))), NewMux(named{})
		mux.LimitAudited(audit)
		mux.Handle(Route{Path: "/change", Realm: "r", Handler: func(_ http.ResponseWriter, r *http.Request, who auth.Principal) error {
			audit.Record(r.Context(), auth.Entry{Principal: who, Action: "KILL", Object: "task t", Denied: strings.Repeat("\x01", 1000)})
			return nil
		}})
		call := func(name string, times int) time.Duration {
			r, began := httptest.NewRequest(http.MethodPost, "/change", nil), time.Now()
			r.Header.Set("Name", name)
			for range times {
				mux.ServeHTTP(httptest.NewRecorder(), r)
			}
			return time.Since(began)
		}
		took := call("mallory", 2500)
		if most := 8<<20 + int(took.Seconds()+1)*256<<10; log.Len() > most {
			t.Errorf("the log has %d bytes after %v; the limit is %d", log.Len(), took, most)
		}
		if n := strings.Count(log.String(), "msg=audit"); n != 2500 {
			t.Errorf("%d of 2500 calls were recorded", n)
		}
		if took := call("shop", 100) + call("", 2500); took > 0 {
			t.Errorf("others waited for %v", took)
		}
		time.Sleep(time.Minute)
		if took := call("mallory", 100); took > 0 {
			t.Errorf("a minute later, calls waited for %v", took)
		}
	})
}
