package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
)

// records sends calls in one request, and returns the status and the body of the response.
func (s *subscriber) records(stream string, calls ...string) (int, string) {
	s.t.Helper()
	var body []byte
	for _, call := range calls {
		body = recordio.Append(body, []byte(call))
	}
	resp, text := s.c.do(s.t, "POST", schedulerPath, string(body),
		"Content-Type", "application/recordio", "Message-Content-Type", "application/json", "Mesos-Stream-Id", stream)
	return resp.StatusCode, text
}

func acknowledgement(framework string, agent, task, uuid any) string {
	return fmt.Sprintf(`{"type": "ACKNOWLEDGE", "framework_id": {"value": %q}, "acknowledge": {"agent_id": {"value": %q}, "task_id": {"value": %q}, "uuid": %q}}`,
		framework, agent, task, uuid)
}

const someUUID = "AAAAAAAAAAAAAAAAAAAAAA=="

func TestSeveralAcknowledgements(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	c.addAgent(t, "cpus:4;mem:4096", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "root", "name": "first"}`)
	if got := s.resp.Header.Get("Mezzo-Max-Acknowledgements"); got != "250" {
		t.Errorf("the master offers %q acknowledgements", got)
	}
	calls := slices.Repeat([]string{acknowledgement(s.framework, "a", "t", someUUID)}, 250)
	for n, task := range map[int]string{0: "first", 249: "last"} {
		s.launch(s.wait("OFFERS"), task, "run")
		s.update(task, "TASK_RUNNING")
		s.accept(`{"type": "KILL", "kill": {"task_id": {"value": "` + task + `"}}}`)
		status := dig(s.wait("UPDATE"), "update", "status")
		calls[n] = acknowledgement(s.framework, dig(status, "agent_id", "value"), task, dig(status, "uuid"))
	}
	known := func() (n int) {
		for _, task := range []string{"first", "last"} {
			if c.loop.State().Task(s.framework, task) != nil {
				n++
			}
		}
		return n
	}
	for want, calls := range map[string][]string{
		"400 Failed to parse body into records": {},
		"400 Failed to parse body into JSON":    {calls[0], "{"},
		"Not a valid UUID":                      {calls[0], acknowledgement(s.framework, "a", "t", "AAAA")},
		"only have ACKNOWLEDGE":                 {calls[0], `{"type": "TEARDOWN", "framework_id": {"value": "` + s.framework + `"}}`},
		"of one framework":                      {calls[0], acknowledgement("other", "a", "t", someUUID)},
		"400 Framework cannot be found":         {acknowledgement("other", "a", "t", someUUID)},
		"413 The request has more than 250":     append(calls, calls[0]),
		"413 The request body is longer":        slices.Repeat([]string{calls[0] + strings.Repeat(" ", 100_000)}, 3),
	} {
		if status, text := s.records(s.stream, calls...); !strings.Contains(fmt.Sprint(status, " ", text), want) {
			t.Errorf("got %d %q, want %q", status, text, want)
		}
	}
	if status, _ := s.records("other", calls...); status != 400 || known() != 2 {
		t.Errorf("with another stream ID: status %d, and %d tasks are left", status, known())
	}
	if status, text := s.records(s.stream, calls...); status != 202 || known() != 0 {
		t.Errorf("got %d %q, and %d tasks are left", status, text, known())
	}
}

func TestRateLimitCountsEachAcknowledgement(t *testing.T) {
	t.Parallel()
	const interval, n = 20 * time.Millisecond, 10
	c := newCluster(t, options{change: func(c *api.MasterConfig) { c.Throttles = scheduler.Throttles{"*": scheduler.NewThrottle(interval, 5)} }})
	s := c.subscribe(t, `{"user": "root", "name": "first"}`)
	if got := s.resp.Header.Get("Mezzo-Max-Acknowledgements"); got != "" {
		t.Errorf("the master offers %q acknowledgements", got)
	}
	began := time.Now()
	status, text := s.records(s.stream, slices.Repeat([]string{acknowledgement(s.framework, "a", "t", someUUID)}, n)...)
	if took := time.Since(began); status != 202 || took < (n-2)*interval {
		t.Errorf("got %d %q after %s", status, text, took)
	}
}
