package api_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/master"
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
