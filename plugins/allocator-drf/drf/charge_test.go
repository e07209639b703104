package drf

import (
	"container/heap"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const largeAgent = "cpus:1000;mem:1000000;disk:1000;ports:[1-65535]"

// tenant adds a framework of the principal "team", with its ID as its role.
func (w *world) tenant(id string) {
	w.Helper()
	f := scheduler(id, id)
	f.Principal = "team"
	w.update(allocator.FrameworkAdded{Framework: f})
}

// refuses makes a tenant decline resources of an agent, whether or not it would be offered them.
func (w *world) refuses(id, agent string, r resource.Resources, refuse time.Duration) {
	w.a.cluster.FilterFor(w.now, w.a.cluster.Agents[agent], w.a.cluster.Client(id, id), r, refuse)
}

// scraps returns a part of largeAgent with that many port ranges. It neither contains nor shares memory with that for another n.
func scraps(t testing.TB, n, ranges int) resource.Resources {
	ports := make(resource.Ranges, ranges)
	for i := range ports {
		ports[i] = resource.Range{Begin: uint64(2*i + 1), End: uint64(2*i + 1)}
	}
	r, err := resource.New(resource.Resource{Name: "cpus", Scalar: resource.Scalar(1 + n)}, resource.Resource{Name: "mem", Scalar: resource.Scalar(1e9 - n)},
		resource.Resource{Name: "disk", Scalar: 1}, resource.Resource{Name: "ports", Kind: resource.KindRanges, Ranges: ports})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestMemoryOfFiltersIsLimited(t *testing.T) { //nolint:paralleltest // it measures the heap
	const year = 365 * 24 * time.Hour
	long := func(w *world, agent string, r resource.Resources) { w.refuses("f", agent, r, year) }
	for name, tc := range map[string]struct {
		filters, ranges int
		decline         func(w *world, agent string, r resource.Resources)
	}{
		"different resources": {160_000, 1, long},
		"fragmented ports":    {800, 10_000, long},
		"shared with a filter that expires": {800, 10_000, func(w *world, agent string, r resource.Resources) {
			w.refuses("f", agent, r, time.Second)
			w.tenant("g")
			w.refuses("g", agent, r, year)
			w.now = w.now.Add(time.Second)
			w.a.cluster.Expire(w.now)
		}},
		"of removed frameworks": {800, 10_000, func(w *world, agent string, r resource.Resources) {
			long(w, agent, r)
			w.update(allocator.FrameworkRemoved{ID: "f"})
			w.tenant("f")
		}},
	} {
		w := newWorld(t)
		w.tenant("f")
		agents := tc.filters / 16
		for i := range agents {
			w.agent(fmt.Sprint(i), largeAgent)
		}
		before := heapSize()
		for i := range tc.filters {
			tc.decline(w, fmt.Sprint(i%agents), scraps(t, i, tc.ranges))
		}
		w.a.cluster.Expire(w.now.Add(time.Second))
		if got := (heapSize() - before) >> 20; got > 100 {
			t.Errorf("%s: filters take %d MiB, want at most 100", name, got)
		}
		runtime.KeepAlive(w)
	}
}

// A principal's constraints and the garbage come on top of its filters, and all of that must stay below 200 MB.
func TestFiltersLeaveRoomForConstraints(t *testing.T) { //nolint:paralleltest // it measures the heap
	const agents, frameworks, inARow = 1000, 180, 3 // equal filters share their resources, so there can be more of them
	w := newWorld(t)
	for i := range frameworks {
		w.tenant(fmt.Sprint(i))
	}
	for i := range agents {
		w.agent(fmt.Sprint(i), largeAgent)
	}
	before := heapSize()
	for i := range cluster.MaxFilters / inARow {
		r := scraps(t, i, 1)
		for j := range inARow {
			w.refuses(fmt.Sprint((i/agents*inARow+j)%frameworks), fmt.Sprint(i%agents), r, time.Hour)
		}
	}
	w.a.cluster.Expire(w.now.Add(2 * time.Second))
	if got := (heapSize() - before) >> 20; got > 40 {
		t.Errorf("filters take %d MiB, want at most 40", got)
	}
	runtime.KeepAlive(w)
}

// Five frameworks of a principal can each decline something else on every agent, however many there are.
func TestOrdinaryFiltersFitLargeClusters(t *testing.T) {
	t.Parallel()
	const agents, frameworks = 20_000, 5 // more than fits the limit of a small cluster
	w := newWorld(t)
	for i := range agents {
		w.agent(fmt.Sprint(i), largeAgent)
	}
	for n := range frameworks {
		w.tenant(fmt.Sprint("f", n))
		r := scraps(t, n, 1)
		for i := range agents {
			w.refuses(fmt.Sprint("f", n), fmt.Sprint(i), r, time.Hour)
		}
	}
	w.a.cluster.Expire(start.Add(time.Minute))
	for _, ag := range w.a.cluster.AgentList {
		if len(ag.Filters) != frameworks {
			t.Fatalf("agent %s has %d filters, want %d", ag.ID, len(ag.Filters), frameworks)
		}
		w.a.offers.BeginVisit(start, ag)
	}
	if spent := w.a.cluster.Efforts["team"].Spent; spent != 0 {
		t.Errorf("the filters cost an effort of %d, want none", spent)
	}
}

func TestComparingManyFiltersTakesEffort(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.agent("x", largeAgent)
	for i := range 100 {
		w.tenant(fmt.Sprint("f", i))
		w.refuses(fmt.Sprint("f", i), "x", scraps(t, i, 1000), time.Hour)
	}
	w.framework("bystander", "b")
	for range 1000 {
		w.a.offers.BeginVisit(start, w.a.cluster.Agents["x"])
	}
	if spent := w.a.cluster.Efforts["team"].Spent; spent < cluster.MaxEffort || spent > cluster.MaxEffort+1000 {
		t.Errorf("got an effort of %d, want it to stop at %d", spent, cluster.MaxEffort)
	}
	if got := w.one(); got.Framework != "bystander" {
		t.Errorf("got an offer to %s, want one to the bystander", got.Framework)
	}
}

func TestClearedFiltersAreRefunded(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.tenant("f")
	w.agent("x", largeAgent)
	team := w.a.cluster.Efforts["team"]
	w.refuses("f", "x", scraps(t, 0, 1000), time.Hour)
	others := cluster.MaxRefused - team.Refused
	team.Refused += others
	w.update(allocator.FrameworkRemoved{ID: "f"})
	w.tenant("g")
	w.decline(w.one(), time.Hour)
	w.none("the filter of the removed framework has made room")
	w.update(allocator.FrameworkRemoved{ID: "g"})
	if w.until(time.Hour); team.Refused != others || len(w.a.cluster.Efforts) != 0 {
		t.Errorf("got %d bytes and %d principals, want none", team.Refused-others, len(w.a.cluster.Efforts))
	}
}

// However many of an agent's filters end together, the first expiry removes them all, and the others don't search the list again.
func TestManyFiltersEndTogether(t *testing.T) {
	t.Parallel()
	const frameworks = 200
	for name, end := range map[string]func(w *world){
		"expired": func(w *world) {
			later := w.now.Add(time.Hour)
			w.a.cluster.Expire(later)
			w.a.cluster.Expires-- // continue the same call
			heap.Push(&w.a.cluster.Expiries, cluster.Expiry{Agent: w.a.cluster.Agents["x"]})
			w.a.cluster.Agents["x"].Filters[0].Until = later // a second pass would remove it
			w.a.cluster.Expire(later)
		},
		"cleared": func(w *world) {
			for n := range frameworks {
				w.update(allocator.Revived{Framework: fmt.Sprint("f", n)})
			}
			w.a.cluster.Compact()
		},
	} {
		w := newWorld(t)
		w.agent("x", largeAgent)
		for n := range 2 * frameworks {
			w.tenant(fmt.Sprint("f", n))
			w.refuses(fmt.Sprint("f", n), "x", scraps(t, 0, 1), time.Duration(1+n/frameworks)*time.Hour)
		}
		if end(w); len(w.a.cluster.Agents["x"].Filters) != frameworks || len(w.a.cluster.Expiries) != frameworks {
			t.Errorf("%s: %d filters and %d expiries are left, want %d",
				name, len(w.a.cluster.Agents["x"].Filters), len(w.a.cluster.Expiries), frameworks)
		}
	}
}
