package drf

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func TestOffersLeaveSparePorts(t *testing.T) {
	t.Parallel()
	const tiny = "cpus:0.1;mem:32"
	for name, tt := range map[string]struct {
		principal, role, guarantee, limit, ports string
		want                                     uint64
	}{
		"a limit":              {"tenant", "a/b", "", tiny, "[1-990,2001-2010]", 968},
		"a limit of a parent":  {"tenant", "a", "", tiny, "[1-1000]", 968},
		"another's guarantee":  {"tenant", "other", "cpus:1;mem:1000", "", "[1-1000]", 968},
		"another's limit":      {"tenant", "other", "", tiny, "[1-1000]", 1000},
		"room for all of it":   {"tenant", "a/b", "", "cpus:4;mem:4000", "[1-1000]", 1000},
		"no authentication":    {"", "a/b", "", tiny, "[1-1000]", 1000},
		"few ports":            {"tenant", "a/b", "", tiny, "[1-56]", 42},
		"too few to leave any": {"tenant", "a/b", "", tiny, "[1-16]", 16},
	} {
		w := newWorld(t)
		w.quota(tt.role, tt.guarantee, tt.limit)
		w.frameworkOf(tt.principal, "f", "a/b")
		w.agent("x", "cpus:4;mem:4000;ports:"+tt.ports)
		if got := cluster.CountPorts(w.one().Resources); got != tt.want {
			t.Errorf("%s: the offer has %d ports, want %d", name, got, tt.want)
		}
	}
}

// A principal gains nothing by having several frameworks. Another one gets the spare ports, even if it has a limit, too.
func TestSparePortsGoToOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("a", "", "cpus:1;mem:100")
	w.frameworkOf("tenant", "first", "a")
	w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
	w.recover(w.one(), parse(t, "cpus:0.9;mem:90"), nil)
	w.frameworkOf("tenant", "second", "a")
	if p := w.one(); cluster.CountPorts(p.Resources) != 0 {
		t.Errorf("the same principal got %s, want no more ports", p.Resources)
	} else {
		w.recover(p, p.Resources, nil)
	}
	w.frameworkOf("other", "second", "a")
	w.now = w.now.Add(time.Second)
	if p := w.one(); cluster.CountPorts(p.Resources) != cluster.MaxSparePorts {
		t.Errorf("another principal got %s, want the spare ports", p.Resources)
	}
}

func TestTasksOfARemovedFrameworkKeepTheirPorts(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("a", "", "cpus:1;mem:100")
	w.frameworkOf("tenant", "first", "a")
	w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
	w.recover(w.one(), parse(t, "cpus:0.9;mem:90;ports:[1-200]"), nil)
	w.update(allocator.FrameworkRemoved{ID: "first"})
	w.frameworkOf("tenant", "second", "a")
	if p := w.one(); cluster.CountPorts(p.Resources) != 200 {
		t.Errorf("got %s, want it without the spare ports", p.Resources)
	}
}

// A framework gets each port sooner or later, but nothing while its filter holds.
func TestEachPortIsOffered(t *testing.T) {
	t.Parallel()
	for _, refuse := range []time.Duration{5 * time.Second, 20 * time.Second, 2 * time.Minute, time.Hour} {
		w := newWorld(t)
		w.quota("a", "", "cpus:1;mem:100")
		w.frameworkOf("tenant", "f", "a")
		w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
		missing := parse(t, "ports:[1-1000]")
		for range 10 {
			p := w.one()
			missing = missing.Minus(p.Resources)
			w.decline(p, refuse)
			w.now = w.now.Add(refuse - 2*time.Second)
			if early := w.tick(); len(early) > 0 {
				t.Fatalf("got %v during a filter of %v", early, refuse)
			}
			w.now = w.now.Add(time.Second)
		}
		if !missing.IsEmpty() {
			t.Errorf("with filters of %v, %s was never offered", refuse, missing)
		}
	}
}

// A high limit causes no extra work: nobody is asked about the spare ports alone, and a client that has declined the rest is skipped.
func TestSparePortsCostNoQuestions(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("a", "", "cpus:100;mem:100000")
	w.frameworkOf("tenant", "f", "a")
	w.frameworkOf("other", "g", "a")
	w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
	w.update(allocator.Allocated{Framework: "f", Agent: "x", Resources: parse(t, "cpus:1;mem:100").Allocate("a")})
	for round, want := range []int{1, 1, 0} {
		offers := w.tick()
		if w.a.cluster.Asked != want || len(offers) != want {
			t.Fatalf("round %d: %d offers after %d questions, want %d of each", round, len(offers), w.a.cluster.Asked, want)
		}
		for _, p := range offers {
			w.decline(p, time.Hour)
		}
	}
}

func TestFewFreedPortsEndAFilter(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("a", "", "cpus:1;mem:100")
	w.frameworkOf("tenant", "f", "a")
	w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
	first := w.one()
	w.recover(first, parse(t, "cpus:1;mem:100"), nil)
	w.decline(w.tick()[0], time.Hour) // it has no ports
	w.recover(first, parse(t, "ports:[1-10]"), nil)
	if offers := w.tick(); len(offers) != 1 || cluster.CountPorts(offers[0].Resources) != 10 {
		t.Errorf("got %v, want an offer with 10 ports", offers)
	}
}
