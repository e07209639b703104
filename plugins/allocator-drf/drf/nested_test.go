package drf

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/preemption"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

func TestNestedQuotas(t *testing.T) {
	t.Parallel()
	type quotas = map[string][2]string
	type amounts = map[string]int
	for name, tc := range map[string]struct {
		agent  string
		quotas quotas
		want   amounts // for each role, if it's the only one with a framework
	}{
		"a subrole's guarantee is part of its parent's": {"cpus:10", quotas{"a": {"cpus:6"}, "a/x": {"cpus:4"}}, amounts{"b": 4, "a": 6, "a/y": 6, "a/x/z": 10}},
		"subroles add up":                        {"cpus:10", quotas{"a": {"cpus:1"}, "a/x": {"cpus:4"}, "a/y/z": {"cpus:3"}}, amounts{"b": 3, "a": 3, "a/x": 7}},
		"a limit keeps room for guarantees":      {"cpus:10", quotas{"a": {"", "cpus:5"}, "a/x": {"cpus:4"}}, amounts{"b": 6, "a/y": 1, "a/x": 5}},
		"limits apply to a parent's reservation": {"cpus(a):10", quotas{"a": {"", "cpus:10"}, "a/x": {"", "cpus:2"}}, amounts{"a/x": 2, "a/y": 10}},
		"guarantees exceed the cluster":          {"cpus:10", quotas{"a": {"cpus:8"}, "b": {"cpus:7"}}, amounts{"a": 8, "b": 7, "c": 0}},
	} {
		got := amounts{}
		for role := range tc.want {
			w, all := newWorld(t), map[string]allocator.Quota{}
			w.agent("x", tc.agent)
			w.framework("f", role)
			for path, q := range tc.quotas {
				all[path] = quotaOf(t, q[0], q[1])
			}
			w.update(allocator.QuotaChanged{Quotas: all})
			got[role] = cpusBy(append(w.allocate(), w.tick()...), byFramework)["f"]
		}
		if !maps.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

func (w *world) rescissions() []allocator.Rescission {
	w.Helper()
	w.tick()
	all, err := w.a.Rescind(w.Context(), allocator.RescindRequest{Now: w.now, Max: 1000})
	if err != nil {
		w.Fatal(err)
	}
	return all
}

// If what the allocator asks for turns out to be tasks, it asks for more, and then gives up for a while.
func TestSweep(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("q", "cpus:3", "")
	w.framework("entitled", "q")
	w.agent("own", "cpus:1")
	w.one()
	w.update(allocator.FrameworkChanged{Framework: scheduler("entitled")})
	w.agent("kept", "cpus:2;gpus:1")
	w.framework("f", "a")
	for i := range 20 {
		w.agent(fmt.Sprint(i), "cpus:1")
	}
	got := []int{len(w.rescissions())}
	w.update(allocator.AgentRemoved{ID: "kept"})
	for range 5 {
		got = append(got, len(w.rescissions()))
	}
	w.now = w.now.Add(preemption.SweepPause)
	if got, want := fmt.Sprint(append(got, len(w.rescissions()))), "[0 2 16 2 0 0 2]"; got != want {
		t.Errorf("got %s rescissions, want %s", got, want)
	}
}

func TestOffersOverALimitAreRescinded(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a/x")
	w.framework("g", "b")
	w.cluster(2)
	w.allocate()
	w.quota("a", "", "cpus:0.5")
	if got := w.rescissions(); len(got) != 1 || got[0].Framework != "f" {
		t.Errorf("got %v, want f's offer", got)
	}
}

func TestRecoveryTimeout(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("b", "", "cpus:1")
	w.update(allocator.AgentsExpected{Count: 1})
	w.framework("f", "a")
	w.cluster(1)
	w.none("half of the agents are missing")
	w.now = w.now.Add(10 * time.Minute)
	w.one()
}

func TestRecoveryWithMissingAgents(t *testing.T) {
	t.Parallel()
	explicit := 0.8
	for name, tc := range map[string]struct {
		back, missing int
		factor        *float64
		wait          time.Duration
	}{
		"one of three":       {back: 2, missing: 1, wait: 15 * time.Second},
		"one of four":        {back: 3, missing: 1, wait: 15 * time.Second},
		"one of five":        {back: 4, missing: 1},
		"one of two":         {back: 1, missing: 1, wait: 10 * time.Minute},
		"two of five":        {back: 3, missing: 2, wait: 10 * time.Minute},
		"an explicit factor": {back: 3, missing: 1, factor: &explicit, wait: 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, func(c *Config) { c.AgentRecoveryFactor = tc.factor })
			w.quota("b", "", "cpus:1")
			w.update(allocator.AgentsExpected{Count: tc.back + tc.missing})
			w.framework("f", "a")
			w.none("no agent is back")
			end := w.now.Add(tc.wait)
			w.cluster(tc.back)
			w.update(allocator.AgentsExpected{Count: tc.missing})
			if tc.wait > 0 {
				got, next, err := w.a.Allocate(t.Context(), allocator.AllocateRequest{Now: end.Add(-time.Second), Max: 10})
				if len(got) > 0 || !next.Equal(end) || err != nil {
					t.Errorf("got %v, %v, %v; want no offers until %v", got, next, err, end)
				}
			}
			w.now = end
			if len(w.allocate()) == 0 {
				t.Errorf("no offers after %s", tc.wait)
			}
		})
	}
}

func TestRandomSorter(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(c *Config) { c.RoleSorter, c.FrameworkSorter = "random", "random" })
	w.agent("old", "cpus:100000")
	w.framework("f", "a")
	w.one() // by shares, f would get nothing more
	w.framework("g", "a")
	w.framework("h", "b")
	w.update(allocator.WeightsChanged{Weights: map[string]float64{"b": 3}})
	for i := range 4000 {
		w.agent(fmt.Sprint(i), "cpus:1")
	}
	got, chiSquared := cpusBy(w.allocate(), byFramework), 0.0
	for id, want := range map[string]float64{"f": 500, "g": 500, "h": 3000} {
		chiSquared += (float64(got[id]) - want) * (float64(got[id]) - want) / want
	}
	if chiSquared > 13.8 { // the seed is fixed
		t.Errorf("got %v, want about 500, 500 and 3000", got)
	}
}

func TestShortTasksStarveNobody(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("large", "a")
	w.agent("old", "cpus:100")
	w.one()
	w.framework("small", "b")
	w.agent("x", "cpus:2")
	got := map[string]int{}
	for range 100 {
		p := w.tick()[0]
		got[p.Framework]++
		w.recover(p, parse(t, "cpus:1"), &allocator.Filter{})
		w.recover(p, parse(t, "cpus:1"), nil)
	}
	if got["large"] == 0 || got["large"] > 10 {
		t.Errorf("got offers %v, want a few for the large framework", got)
	}
}
