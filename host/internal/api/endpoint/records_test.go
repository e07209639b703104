package endpoint

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// Sending calls together doesn't bypass the limits on their work.
func TestRecordsHaveTheLimitsOfCalls(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, who := NewCalls(), auth.Principal{Name: "busy"}
		check := func(what, call, want string) {
			r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader(bytes.Repeat(recordio.Append(nil, []byte(call)), 250)))
			r.Header.Set("Message-Content-Type", TypeJSON)
			done, err := calls.ReadSeveral(r, who, 250, func() proto.Message { return &scheduler.Call{} })
			if err == nil {
				done()
			}
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("%s: got %v, want %s", what, err, want)
			}
		}
		id := `{"value":"` + strings.Repeat("x", 250) + `"}`
		acknowledge := `{"type":"ACKNOWLEDGE","framework_id":` + id + `,"acknowledge":{"agent_id":` + id + `,"task_id":` + id + `,"uuid":"AAAA"}}`
		check("slow numbers", `{"decline":{"filters":{"refuse_seconds":5e-324}}}`, "numbers are not allowed")
		check("acknowledgements", acknowledge, "<nil>")
	})
}
