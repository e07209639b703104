package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/api"
	"github.com/mezzo-cluster/mezzo/host/internal/api/metrics"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/server/admit"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A tenant with thousands of frameworks can't make the master run out of memory by reading their metrics.
func TestMetricsOfManyFrameworks(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	const many = 2500
	for i := range many {
		info := &mesos.FrameworkInfo{User: proto.String("u"), Name: proto.String("f"), Role: proto.String("r"), FailoverTimeout: proto.Float64(1000)}
		if err := c.loop.Enqueue(t.Context(), master.Subscribe{Stream: master.StreamID(fmt.Sprint(i)), Info: info}); err != nil {
			t.Fatal(err)
		}
	}
	for subscribed := 0; subscribed < many; {
		if err := c.loop.Settle(t.Context()); err != nil { // commits cause more events
			t.Fatal(err)
		}
		subscribed = 0
		for range c.loop.State().Frameworks() {
			subscribed++
		}
	}
	_, body := c.do(t, "GET", "/metrics/snapshot", "")
	var all map[string]float64
	if err := json.Unmarshal([]byte(body), &all); err != nil {
		t.Fatal(err)
	}
	if n := len(all); n < 100_000 || n > 101_000 {
		t.Errorf("there are %d metrics, want about 100,000", n)
	}
}

func TestAllocatedCPUsHaveNoRoundingError(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	c.addAgent(t, "cpus:4;mem:4096;disk:1000", "127.0.0.1:5051")
	s := c.subscribe(t, `{"user": "app", "name": "x"}`)
	offers := s.wait("OFFERS")
	s.accept(`{"type": "SUPPRESS"}`)
	s.launch(offers, "t", "run")
	s.update("t", "TASK_RUNNING")
	if _, body := c.do(t, "GET", "/metrics/snapshot", ""); !strings.Contains(body, `resources/cpus/offered_or_allocated":0.1,`) {
		t.Errorf("want 0.1 CPUs: %s", body)
	}
}

// A tenant can have so many metrics that gathering them keeps a CPU busy. So it gets only half of the CPUs, and others don't wait for it.
func TestReadsOfMetricsTakeTurns(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	for _, path := range []string{"/metrics/snapshot", "/metrics", "/api/v1"} {
		synctest.Test(t, func(t *testing.T) {
			var gathering atomic.Int64
			finish := make(chan struct{})
			defer close(finish)
			slow := func(map[string]float64) { gathering.Add(1); <-finish }
			handler := api.NewAgent(api.AgentConfig{Common: api.Common{Gate: admit.New(admit.Config{Memory: 1 << 30, Seats: [...]int{1, 1, 1, 1, 1}}), Authenticator: basic(t), Metrics: []metrics.Source{slow}}, Agent: m})
			ask := func(name string) {
				r := httptest.NewRequest(http.MethodPost, path, strings.NewReader(`{"type":"GET_METRICS","get_metrics":{}}`))
				r.Header.Set("Content-Type", "application/json")
				r.SetBasicAuth(name, name[:1])
				handler.ServeHTTP(httptest.NewRecorder(), r)
			}
			const requests = 8
			for range requests {
				go ask("alice")
			}
			go ask("bob")
			synctest.Wait()
			if got, want := int(gathering.Load()), 2; got != want {
				t.Errorf("%s: %d requests are gathering metrics, want %d", path, got, want)
			}
		})
	}
}
