package drf

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// cpusBy adds up the cpus of allocations, grouped by key.
func cpusBy(all []allocator.Allocation, key func(allocator.Allocation) string) map[string]int {
	out := map[string]int{}
	for _, p := range all {
		out[key(p)] += int(p.Resources.Amount("cpus")) / 1000
	}
	return out
}

func byRole(p allocator.Allocation) string { return p.Role }

func byFramework(p allocator.Allocation) string { return p.Framework }

// cluster adds identical agents.
func (w *world) cluster(agents int) {
	w.Helper()
	for i := range agents {
		w.agent(fmt.Sprintf("a%03d", i), "cpus:1;mem:100;ports:[1-10]")
	}
}

func TestWeightsShareTwoToOne(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.update(allocator.WeightsChanged{Weights: map[string]float64{"heavy": 2}})
	w.framework("f1", "heavy")
	w.framework("f2", "light")
	w.cluster(30)
	got := cpusBy(w.allocate(), byRole)
	if got["heavy"] != 20 || got["light"] != 10 {
		t.Errorf("got %v, want 20 cpus for heavy and 10 for light", got)
	}
}

func TestFrameworksOfARoleShareEqually(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i := range 3 {
		w.framework(fmt.Sprintf("f%d", i), "eng")
	}
	w.framework("g", "ops")
	w.cluster(24)
	all := w.allocate()
	roles, frameworks := cpusBy(all, byRole), cpusBy(all, byFramework)
	if roles["eng"] != 12 || roles["ops"] != 12 {
		t.Errorf("roles: got %v, want 12 each", roles)
	}
	if frameworks["f0"] != 4 || frameworks["f1"] != 4 || frameworks["f2"] != 4 {
		t.Errorf("frameworks: got %v, want 4 for each in role eng", frameworks)
	}
}

func TestUsesCountForAncestors(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f1", "eng/a")
	w.framework("f2", "eng/b")
	w.framework("f3", "ops")
	w.framework("f4", "ops/deep/er")
	w.cluster(40)
	got := cpusBy(w.allocate(), byRole)
	// eng and ops get half each. Within ops, its own framework and the subrole get half each.
	want := map[string]int{"eng/a": 10, "eng/b": 10, "ops": 10, "ops/deep/er": 10}
	for role, cpus := range want {
		if got[role] != cpus {
			t.Errorf("%s: got %d, want %d", role, got[role], cpus)
		}
	}
}

func TestDominantShareDecides(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f1", "a")
	w.framework("f2", "b")
	w.agent("big", "cpus:10;mem:1000", func(a *allocator.Agent) { a.Active = false })
	// a uses about 40% of the cpus, b about 50% of the memory, so b has the larger dominant share.
	w.update(
		allocator.Allocated{Framework: "f1", Agent: "big", Resources: parse(t, "cpus:4;mem:1").Allocate("a")},
		allocator.Allocated{Framework: "f2", Agent: "big", Resources: parse(t, "cpus:1;mem:500").Allocate("b")},
	)
	w.agent("x", "cpus:1;mem:32")
	got := w.allocate()
	if len(got) != 1 || got[0].Role != "a" {
		t.Errorf("got %v, want an offer to role a", got)
	}
}

func TestPortsAndExcludedNamesDoNotCount(t *testing.T) {
	t.Parallel()
	for _, exclude := range []bool{false, true} {
		w := newWorld(t, func(c *Config) {
			if exclude {
				c.FairnessExclude = []string{"gpus"}
			}
		})
		w.framework("f1", "a")
		w.framework("f2", "b")
		w.agent("big", "cpus:10;mem:10;gpus:4;ports:[1-100]", func(a *allocator.Agent) { a.Active = false })
		w.update(
			allocator.Allocated{Framework: "f1", Agent: "big", Resources: parse(t, "gpus:4;ports:[1-100]").Allocate("a")},
			allocator.Allocated{Framework: "f2", Agent: "big", Resources: parse(t, "cpus:5").Allocate("b")},
		)
		w.agent("x", "cpus:1;mem:32")
		got, want := w.allocate(), "b"
		if exclude {
			want = "a"
		}
		if len(got) != 1 || got[0].Role != want {
			t.Errorf("gpus excluded %t: got %v, want %s", exclude, got, want)
		}
	}
}

func TestTies(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f2", "b")
	w.framework("f1", "a")
	w.agent("x", "cpus:1;mem:32")
	first := w.allocate()
	if len(first) != 1 || first[0].Role != "a" {
		t.Fatalf("got %v, want the first by name", first)
	}
	w.decline(first[0], 1)
	if second := w.tick(); len(second) != 1 || second[0].Role != "b" {
		t.Errorf("got %v, want the one with fewer allocations", second)
	}
}

func TestEveryFrameworkGetsOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const frameworks = 60
	for i := range frameworks {
		w.framework(fmt.Sprintf("f%02d", i), fmt.Sprintf("r%d", i%7))
	}
	w.cluster(3)
	seen := map[string]bool{}
	offers := w.allocate()
	for range 4 * frameworks {
		for _, p := range offers {
			seen[p.Framework] = true
			w.decline(p, 5*time.Second)
		}
		offers = w.tick()
	}
	if len(seen) != frameworks {
		t.Errorf("got offers for %d frameworks, want %d", len(seen), frameworks)
	}
}

// A framework that uses nothing is the first in the order. It mustn't keep others from offers by returning everything again and again.
func TestOthersComeBeforeThoseWhoReturnOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("busy", "a")
	w.agent("x", "cpus:1;mem:100")
	w.one()
	w.framework("idle", "b")
	w.framework("lazy", "c")
	w.agent("y", "cpus:1;mem:100")
	got := map[string]int{}
	for range 9 {
		for _, p := range w.tick() {
			got[p.Framework]++
			w.decline(p, 0)
			w.update(allocator.Revived{Framework: p.Framework})
		}
	}
	if got["busy"] != 3 || got["idle"] != 3 || got["lazy"] != 3 {
		t.Errorf("got offers %v, want 3 for each framework", got)
	}
}

func TestInactiveFrameworksCountButGetNoOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f1", "a")
	w.framework("f2", "b")
	w.cluster(4)
	w.allocate()
	gone := scheduler("f1", "a")
	gone.Active = false
	w.update(allocator.FrameworkChanged{Framework: gone})
	w.agent("y", "cpus:1;mem:100")
	w.agent("z", "cpus:1;mem:100")
	if got := cpusBy(w.allocate(), byFramework); got["f2"] != 2 {
		t.Errorf("got %v, want 2 cpus for f2", got)
	}
	if share := w.a.cluster.Tree.Roles["a"].Share; share < 0.33 || share > 0.34 {
		t.Errorf("inactive framework: got share %v, want 1/3", share)
	}
	gone.Active = true
	w.update(allocator.FrameworkChanged{Framework: gone})
	w.agent("zz", "cpus:1;mem:100")
	if got := cpusBy(w.allocate(), byFramework); got["f1"] != 1 {
		t.Errorf("active again: got %v, want 1 cpu for f1", got)
	}
}

func TestSharedVolumesCountOncePerAgent(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f1", "a")
	const volume = `[{"name":"disk","type":"SCALAR","scalar":{"value":10},"disk":{"persistence":{"id":"v"}},"shared":{}},
		{"name":"cpus","type":"SCALAR","scalar":{"value":4}}]`
	w.agent("x", volume, func(a *allocator.Agent) { a.Active = false })
	one := parse(t, volume).Shared().Allocate("a")
	for range 3 {
		w.update(allocator.Allocated{Framework: "f1", Agent: "x", Resources: one})
	}
	if got := w.a.cluster.Tree.Roles["a"].Share; got != 1 {
		t.Errorf("three uses: got share %v, want 1", got)
	}
	for range 2 {
		w.update(allocator.Recovered{Framework: "f1", Agent: "x", Resources: one})
	}
	if got := w.a.cluster.Tree.Roles["a"].Share; got != 1 {
		t.Errorf("one use: got share %v, want 1", got)
	}
	w.update(allocator.Recovered{Framework: "f1", Agent: "x", Resources: one})
	if got := w.a.cluster.Tree.Roles["a"].Share; got != 0 {
		t.Errorf("no use: got share %v, want 0", got)
	}
}

func TestSharesFollowTheTotal(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:4;mem:64", func(a *allocator.Agent) { a.Active = false })
	w.update(allocator.Allocated{Framework: "f", Agent: "x", Resources: parse(t, "cpus:2").Allocate("a")})
	share := func() float64 {
		w.a.cluster.Tree.Freshen()
		return w.a.cluster.Tree.Roles["a"].Share
	}
	if got := share(); got != 0.5 {
		t.Errorf("2 of 4 cpus: got share %v, want 0.5", got)
	}
	bigger := w.a.cluster.Agents["x"].Agent
	bigger.Total = parse(t, "cpus:8;mem:64")
	w.update(allocator.AgentChanged{Agent: bigger})
	if got := share(); got != 0.25 {
		t.Errorf("2 of 8 cpus: got share %v, want 0.25", got)
	}
	w.agent("y", "cpus:8;mem:64", func(a *allocator.Agent) { a.Active = false })
	w.update(allocator.AgentRemoved{ID: "y"})
	if got := share(); got != 0.25 {
		t.Errorf("after adding and removing an agent: got share %v, want 0.25", got)
	}
}

// An offer that a framework didn't answer in time goes to somebody else, if anybody wants it.
func TestExpiredOffersGoToOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("a", "a")
	w.framework("b", "b")
	w.cluster(1)
	for _, want := range []string{"a", "b", "a"} {
		all := w.tick()
		if len(all) != 1 || all[0].Framework != want {
			t.Fatalf("got %v, want an offer to %s", all, want)
		}
		w.recover(all[0], all[0].Resources, nil)
	}
}
