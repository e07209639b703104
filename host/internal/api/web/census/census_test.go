package census

import (
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestSearch(t *testing.T) {
	text := TextOf("Node-1", "rack=r10", "room=first floor")
	for query, want := range map[string]bool{
		"": true, "R1 node": true, "node other": false, "rack=r1": false, "rack=r10": true, "rack=": true, "room=first floor": true,
	} {
		if got := Search(query)(text); got != want {
			t.Errorf("%q: %t", query, got)
		}
	}
}

func TestHistoryOmitsHugeTasks(t *testing.T) {
	h := newHistory(0)
	h.add(span{task: &Task{Task: &master.Task{Encoded: make([]byte, 1<<20)}, Owner: &master.Framework{}}, until: 1000})
	if h.bytes != 0 {
		t.Errorf("the history has %d bytes", h.bytes)
	}
}

func TestHistoryIsLimited(t *testing.T) {
	h, big := newHistory(0), make([]byte, 1<<20)
	for i := range int64(100) {
		h.add(span{task: &Task{Task: &master.Task{Encoded: big[:largestTask]}, Owner: &master.Framework{Encoded: big}}, since: i * 1000, until: i*1000 + 1000})
		h.trim(i * 1000)
	}
	if n := len(h.spans); n == 0 || n*2*len(big) > maxHistory || h.since != h.spans[0].since {
		t.Errorf("%d spans since %d", n, h.since)
	}
	if h.trim((2 * time.Hour).Milliseconds()); len(h.spans) != 0 || len(h.owners) != 0 || h.bytes != 0 {
		t.Errorf("after two hours: %d spans, %d bytes", len(h.spans), h.bytes)
	}
}

// A tenant can change an agent's total by creating disks. Its tasks and offers on that agent can take megabytes.
func TestHistoryKeepsOnlyTheTotalsOfAgents(t *testing.T) {
	const long = 50 << 10
	total, _ := resource.New(resource.Resource{Name: "disk", Kind: resource.KindScalar, Scalar: 1000, Reservations: []resource.Reservation{{
		Type: resource.Dynamic, Role: "eng", Labels: []resource.Label{{Key: strings.Repeat("x", long)}},
	}}})
	old := newAgent(&master.Agent{AgentDescription: &master.AgentDescription{}, Total: total, Free: total, Uses: []master.Use{{Offered: total}}}, nil)
	h := newHistory(0)
	h.add(span{agent: old, until: 1000})
	kept := h.spans[0].agent
	if r := kept.Registered; len(r.Uses) > 0 || !r.Free.IsEmpty() || len(kept.roles) > 0 {
		t.Errorf("the history keeps %d uses, %d free resources and %d roles", len(r.Uses), r.Free.Len(), len(kept.roles))
	}
	if kept.Total != old.Total || !kept.Registered.Total.Equal(total) || h.bytes < long {
		t.Errorf("the agent's total is %v, and the history counts %d bytes", kept.Total, h.bytes)
	}
}
