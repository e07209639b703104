package master

import (
	"fmt"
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

func TestReservedRangesOfTheWholeCluster(t *testing.T) {
	t.Parallel()
	r := newRangeRig(t)
	stream, id := r.subscribe(tenant("alice"))
	for _, name := range []string{"first", "second", "third"} {
		_, agent := r.agent(name)
		offer := r.mustOffer(id, "eng/web", agent, "ports:[31000-31999]")
		r.call(id, stream, acceptingOps([]string{offer}, reserving(name, reservedFor(separatePorts(31000, 500), "alice", "eng/web"))))
	}
	r.wantStatuses(stream, "third ERROR false")
}

// If a tenant unreserves every other port, the rest still counts for whoever has reserved it.
func TestSplittingTheReservationsOfOthers(t *testing.T) {
	t.Parallel()
	r := newRangeRig(t)
	all, even := reservedFor("ports:[31000-31999]", "operator", "eng/web"), reservedFor(separatePorts(31000, 500), "operator", "eng/web")
	for i, want := range []ReplyCode{ReplyOK, ReplyOK, ReplyConflict} {
		_, agent := r.agent(fmt.Sprint("h", i))
		reply := ReplyID(2*i + 1)
		r.step(ApplyOperation{Agent: agent, Operation: reserving("", all), Principal: "operator", Reply: reply})
		r.step(ApplyOperation{Agent: agent, Operation: unreserving("", even), Principal: "alice", Reply: reply + 1})
		if got := r.replies[reply+1]; got.Code != want {
			t.Errorf("agent %d: reply %v, want %d", i, got, want)
		}
	}
}
