package scheduler

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/master"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// fragmented returns a response about one agent on which every other port is in use. Concatenated responses add up.
func fragmented(pieces uint64) []byte {
	ports := func(r resource.Ranges) []*mesos.Resource {
		all, _ := resource.New(resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: r})
		return wire.ToMesos(all, wire.Format{RefinedReservations: true})
	}
	var used resource.Ranges
	for n := range pieces {
		used = append(used, resource.Range{Begin: 2 * n, End: 2 * n})
	}
	data, _ := proto.Marshal(&master.Response{GetAgents: &master.Response_GetAgents{Agents: []*master.Response_GetAgents_Agent{{
		AgentInfo: &mesos.AgentInfo{Hostname: new("node")}, Active: new(true), Version: new("1"),
		TotalResources: ports(resource.Ranges{{End: 2 * pieces}}), AllocatedResources: ports(used),
	}}}})
	return data
}

// Every team lists the agents, so what any tenant's tasks add to the list is multiplied by the number of teams.
func TestFragmentedPortsTakeLittleMemory(t *testing.T) { //nolint:paralleltest // it measures the heap
	const agents, pieces = 100, 2000
	agent := fragmented(pieces)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for range agents {
			_, _ = w.Write(agent)
		}
	}))
	defer server.Close()
	masters, err := leader.New(leader.Config{Masters: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer masters.Close()
	before := liveHeap()
	list, err := (&Team{Role: "*", Masters: masters}).listAgents(t.Context())
	if each := (liveHeap() - before) / (agents * pieces); err != nil || each > 10 {
		t.Errorf("each range takes %d bytes, error %v", each, err)
	}
	if len(list) != agents {
		t.Errorf("%d agents", len(list))
	}
	runtime.KeepAlive(list)
}

// The scheduler must decode agents as they arrive, because tenants decide how long the response is. If it does, it notices an invalid
// agent before it finds that the rest of the response is missing.
func TestAgentsAreNotReadAllAtOnce(t *testing.T) {
	t.Parallel()
	invalid, _ := proto.MarshalOptions{AllowPartial: true}.Marshal(&master.Response{GetAgents: &master.Response_GetAgents{
		Agents: []*master.Response_GetAgents_Agent{{}},
	}})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "1000000")
		_, _ = w.Write(invalid)
	}))
	defer server.Close()
	masters, err := leader.New(leader.Config{Masters: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer masters.Close()
	if _, err := (&Team{Role: "*", Masters: masters}).listAgents(t.Context()); !errors.Is(err, proto.Error) {
		t.Errorf("got %v, want an error about the first agent", err)
	}
}
