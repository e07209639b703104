package master

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// A principal can't fill the master's memory with large reservations on many agents.
func TestReservationsOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	const label = 40 << 10
	r := newRig(t, func(c *Config) { c.MaxPrincipalBytes = reservedShare * label * 3 / 2 })
	large, err := reservedFor("cpus:1", "").PushReservation(resource.Reservation{
		Type: resource.Dynamic, Role: "eng/web", Principal: "alice", HasPrincipal: true, Labels: []resource.Label{{Key: strings.Repeat("x", label)}},
	})
	if err != nil {
		t.Fatal(err)
	}
	stream, id := r.subscribe(tenant("alice"))
	reserve := func(agent, name string, to resource.Resources) {
		r.call(id, stream, acceptingOps([]string{r.mustOffer(id, "eng/web", agent, "cpus:1;mem:64")}, reserving(name, to)))
	}
	conn, first := r.agent("h1")
	_, second := r.agent("h2")
	reserve(first, "first", large)
	reserve(second, "second", large)
	reserve(second, "small", reservedFor("cpus:1", "alice", "eng/web"))
	r.wantStatuses(stream, "second ERROR false")

	r.changes(conn, "cpus:1")
	reserve(second, "again", large)
	r.wantStatuses(stream, "second ERROR false")
	r.step(MarkAgentGone{Agent: second})
	r.settle()
	if len(r.m.excess) > 0 {
		t.Errorf("without reservations, the master counts %v", r.m.excess)
	}
}
