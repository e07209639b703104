package executorapi

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/endpoint"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	executorv1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/executor"
)

// One principal's executors must not fill the agent's connection to the master. Heartbeats stand for all calls, because they need no agent.
func TestExecutorsSendAtALimitedRate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x := New(nil, endpoint.NewCalls(), 0)
		send := func(principal string, size int) (waited time.Duration, err error) {
			body, _ := proto.Marshal(&executorv1.Call{
				Type: executorv1.Call_HEARTBEAT.Enum(), FrameworkId: &mesos.FrameworkID{Value: new("f")},
				ExecutorId: &mesos.ExecutorID{Value: new("e")}, Message: &executorv1.Call_Message{Data: make([]byte, size)},
			})
			r, began := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(body)), time.Now()
			r.Header.Set("Content-Type", "application/x-protobuf")
			err = x.serve(httptest.NewRecorder(), r, access.Principal{Name: principal + ofExecutors})
			return time.Since(began), err
		}
		var total time.Duration
		for range (sendBurst+sendRate)>>20 + 1 {
			waited, err := send("loud", 1<<20)
			if total += waited; err != nil {
				t.Fatal(err)
			}
		}
		if total.Round(100*time.Millisecond) != time.Second {
			t.Errorf("the burst and a second's worth of data took %v", total)
		}
		x.sent.Charge(access.Principal{Name: "loud"}, 3*sendRate)
		if _, err := send("loud", 2*freeCall); err == nil {
			t.Error("a call was accepted far beyond the limit")
		}
		for principal, size := range map[string]int{"loud": 100, "other": 1 << 20} {
			if waited, err := send(principal, size); waited != 0 || err != nil {
				t.Errorf("sending %d bytes as %s: got error %v after %v, want no error and no wait", size, principal, err, waited)
			}
		}
	})
}
