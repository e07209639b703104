package drf

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// one calls allocate and expects exactly one allocation.
func (w *world) one() allocator.Allocation {
	w.Helper()
	got := w.allocate()
	if len(got) != 1 {
		w.Fatalf("got %v, want one allocation", got)
	}
	return got[0]
}

func (w *world) none(why string) {
	w.Helper()
	if got := w.tick(); len(got) != 0 {
		w.Fatalf("%s: got %v, want no allocations", why, got)
	}
}

// until moves the clock to the given time after start and calls allocate.
func (w *world) until(after time.Duration) []allocator.Allocation {
	w.Helper()
	w.now = start.Add(after)
	return w.allocate()
}

func TestDeclinedResourcesAreFiltered(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:1;mem:64")
	w.decline(w.one(), 30*time.Second)
	w.none("declined")
	if got := w.until(30*time.Second - 1); len(got) > 0 {
		t.Fatalf("before the filter expires: got %v, want nothing", got)
	}
	if got := w.until(30 * time.Second); len(got) != 1 {
		t.Fatalf("when the filter expires: got %v, want one allocation", got)
	}
}

func TestFiltersLastAtLeastOneInterval(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:1;mem:64")
	w.decline(w.one(), 1)
	if got := w.until(time.Second - 1); len(got) > 0 {
		t.Fatalf("before the interval is over: got %v, want nothing", got)
	}
	if got := w.until(time.Second); len(got) != 1 {
		t.Fatalf("after the interval: got %v, want one allocation", got)
	}
}

// A principal with too many filters gets only short ones, until the others are gone.
func TestFiltersOfAPrincipalAreLimited(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	f := scheduler("f", "a")
	f.Principal = "team"
	w.update(allocator.FrameworkAdded{Framework: f})
	w.agent("x", "cpus:1;mem:64")
	team := w.a.cluster.Efforts["team"]
	team.Expiries = cluster.MaxFilters
	w.decline(w.one(), time.Hour)
	again := w.tick()
	if len(again) != 1 || team.Expiries != cluster.MaxFilters {
		t.Fatalf("at the limit: got %v and %d expiries, want one allocation and %d", again, team.Expiries, cluster.MaxFilters)
	}
	team.Expiries--
	w.decline(again[0], time.Hour)
	w.none("below the limit")
	w.a.cluster.Client("f", "a").Generation++
	if w.a.cluster.Compact(); team.Expiries != cluster.MaxFilters-1 {
		t.Errorf("a cleared filter still counts: got %d expiries, want %d", team.Expiries, cluster.MaxFilters-1)
	}
}

func TestDeclinedResourcesAreOfferedToOthers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.framework("g", "b")
	w.framework("f2", "a")
	w.agent("x", "cpus:1;mem:64")
	got := map[string]bool{}
	p := w.one()
	for range 3 {
		got[p.Framework] = true
		w.decline(p, time.Hour)
		if more := w.tick(); len(more) == 1 {
			p = more[0]
		}
	}
	if len(got) != 3 {
		t.Errorf("got offers to %v, want all three frameworks", got)
	}
}

func TestFilterAllowsLargerOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:2;mem:64")
	p := w.one()
	// A task uses one cpu, the rest is declined.
	w.recover(p, parse(t, "cpus:1;mem:64"), &allocator.Filter{Refuse: time.Hour})
	w.none("declined")
	// The task ends. Two cpus are more than what was declined.
	w.recover(p, parse(t, "cpus:1"), nil)
	if got := w.tick(); len(got) != 1 || got[0].Resources.Amount("cpus") != 2000 {
		t.Errorf("got %v, want 2 cpus", got)
	}
}

func TestWhatClearsFilters(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(w *world)
		clears bool
	}{
		{"revive", func(w *world) { w.update(allocator.Revived{Framework: "f"}) }, true},
		{"revive of the role", func(w *world) { w.update(allocator.Revived{Framework: "f", Roles: []string{"a"}}) }, true},
		{"revive of another role", func(w *world) { w.update(allocator.Revived{Framework: "f", Roles: []string{"c"}}) }, false},
		{"changed attributes", func(w *world) {
			w.update(allocator.AgentChanged{Agent: w.a.cluster.Agents["x"].Agent, ClearFilters: true})
		}, true},
		{"changed agent", func(w *world) { w.update(allocator.AgentChanged{Agent: w.a.cluster.Agents["x"].Agent}) }, false},
		{"unsuppressed", func(w *world) {
			f := scheduler("f", "a", "b")
			f.Suppressed = []string{"a", "b"}
			w.update(allocator.FrameworkChanged{Framework: f})
			f.Suppressed = []string{"b"}
			w.update(allocator.FrameworkChanged{Framework: f})
		}, true},
		{"role left and joined again", func(w *world) {
			w.update(allocator.FrameworkChanged{Framework: scheduler("f")}, allocator.FrameworkChanged{Framework: scheduler("f", "a")})
		}, true},
		{"agent removed and added", func(w *world) {
			a := w.a.cluster.Agents["x"].Agent
			w.update(allocator.AgentRemoved{ID: "x"}, allocator.AgentAdded{Agent: a})
		}, true},
		{"framework removed and added", func(w *world) {
			w.update(allocator.FrameworkRemoved{ID: "f"}, allocator.FrameworkAdded{Framework: scheduler("f", "a")})
		}, true},
		{"framework renamed", func(w *world) {
			f := scheduler("f", "a", "b")
			f.Name = "other"
			w.update(allocator.FrameworkChanged{Framework: f})
		}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			w.framework("f", "a", "b")
			w.agent("x", "cpus:1;mem:64")
			for p := w.one(); ; {
				w.decline(p, time.Hour)
				if got := w.tick(); len(got) == 1 {
					p = got[0]
					continue
				}
				break
			}
			tc.change(w)
			if got := w.allocate(); (len(got) == 1) != tc.clears {
				t.Errorf("got %v, want filters cleared: %t", got, tc.clears)
			}
		})
	}
}

func TestSuppressAndRevive(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	f := scheduler("f", "a", "b")
	f.Suppressed = []string{"a"}
	w.update(allocator.FrameworkAdded{Framework: f})
	w.agent("x", "cpus:1;mem:64")
	p := w.one()
	if p.Role != "b" {
		t.Fatalf("got %v, want an offer in role b", p)
	}
	f.Suppressed = []string{"a", "b"}
	w.update(allocator.FrameworkChanged{Framework: f})
	w.decline(p, 1)
	w.none("suppressed")
	w.update(allocator.Revived{Framework: "f", Roles: []string{"a"}})
	if p = w.one(); p.Role != "a" {
		t.Fatalf("got %v, want an offer in role a", p)
	}
	// b is still suppressed.
	w.decline(p, time.Hour)
	w.none("a declined, b suppressed")
}

func TestRefusedProposalsAreRepeatedAfterAnInterval(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:1;mem:64")
	w.refuseAll()
	if got := w.allocate(); len(got) > 0 {
		t.Fatalf("immediately: got %v, want nothing", got)
	}
	if !w.a.cluster.Agents["x"].Available().Equal(w.a.cluster.Agents["x"].Total) || w.a.cluster.Tree.Roles["a"].Share != 0 {
		t.Error("refused resources still count as allocated")
	}
	if got := w.tick(); len(got) != 1 {
		t.Errorf("an interval later: got %v, want one proposal", got)
	}
}

func TestExpiriesAreCompacted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:1;mem:64")
	for range 10 * cluster.LeastCompact {
		w.decline(w.one(), 365*24*time.Hour)
		w.update(allocator.Revived{Framework: "f"})
	}
	if n := len(w.a.cluster.Expiries); n > 2*cluster.LeastCompact {
		t.Errorf("got %d expiries for one filter, want at most %d", n, 2*cluster.LeastCompact)
	}
	if n := len(w.a.cluster.Agents["x"].Filters); n > 1 {
		t.Errorf("got %d filters, want at most 1", n)
	}
}

// TestNext checks when the allocator asks to be called again.
func TestNext(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	expect := func(what string, want time.Time) {
		t.Helper()
		if got := w.a.offers.Next(w.now); !got.Equal(want) {
			t.Errorf("%s: got next %s, want %s", what, got, want)
		}
	}
	expect("nothing known", time.Time{})
	w.framework("f", "a")
	w.agent("x", "cpus:1;mem:64")
	if !w.a.offers.Due(w.now) {
		t.Error("a new agent doesn't start a cycle immediately")
	}
	p := w.one()
	expect("all allocated", time.Time{})
	w.now = w.now.Add(100 * time.Millisecond)
	w.recover(p, parse(t, "cpus:0.5"), nil)
	expect("some recovered", start.Add(cluster.PromptInterval))
	p = w.tick()[0]
	w.decline(p, 10*time.Second)
	w.tick()
	expect("declined", start.Add(1100*time.Millisecond+10*time.Second))
}

func TestAllocateReturnsAtMostMax(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	for i := range 100 {
		w.agent(fmt.Sprint("x", i), "cpus:1;mem:64")
	}
	seen := map[string]bool{}
	for _, p := range w.allocate() { // in parts of 7
		seen[p.Agent] = true
	}
	if len(seen) != 100 {
		t.Errorf("got offers for %d agents, want 100", len(seen))
	}
}

// A new agent starts a cycle immediately. Resources that were just declined or refused must still wait for
// the interval.
func TestUrgentCycleKeepsFilters(t *testing.T) {
	t.Parallel()
	for name, giveBack := range map[string]func(w *world){
		"declined": func(w *world) { w.decline(w.one(), 1) },
		"refused":  func(w *world) { w.refuseAll() },
	} {
		w := newWorld(t)
		w.framework("f", "a")
		w.agent("x", "cpus:1;mem:64")
		giveBack(w)
		w.agent("y", "cpus:1;mem:64")
		if p := w.one(); p.Agent != "y" {
			t.Errorf("%s: got %v, want an offer of y", name, p)
		}
	}
}

func TestLeavingARoleClearsFiltersDespiteTasks(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:2;mem:64")
	p := w.one()
	w.recover(p, parse(t, "cpus:1;mem:64"), &allocator.Filter{Refuse: time.Hour})
	w.none("declined")
	w.update(allocator.FrameworkChanged{Framework: scheduler("f")}, allocator.FrameworkChanged{Framework: scheduler("f", "a")})
	if got := w.one().Resources.String(); got != "cpus:1; mem:64" {
		t.Errorf("got %s, want cpus:1; mem:64", got)
	}
}

func TestClockSetBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:2;mem:64")
	p := w.one()
	w.now = w.now.Add(-time.Hour)
	w.allocate()
	w.recover(p, parse(t, "cpus:1"), nil)
	if got := w.tick(); len(got) != 1 {
		t.Errorf("got %v, want one allocation", got)
	}
}

func TestPromptOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.framework("f", "a")
	w.agent("x", "cpus:3;mem:64")
	p := w.one()
	expect := func(after, want string) {
		t.Helper()
		w.now = w.now.Add(cluster.PromptInterval)
		got := ""
		for _, p = range w.allocate() {
			got += p.Framework
		}
		if got != want {
			t.Fatalf("after %s: got a prompt offer to %q, want %q", after, got, want)
		}
	}
	w.recover(p, parse(t, "cpus:1;mem:64"), &allocator.Filter{})
	expect("a launch", "f")
	w.decline(p, 0)
	expect("a decline", "")
	w.recover(p, parse(t, "cpus:1"), nil)
	expect("a task's end", "f")
	for i := range cluster.PromptDeclines + 1 {
		w.framework(fmt.Sprint("idle", i), "b")
	}
	w.allocate()
	for i := range cluster.PromptDeclines {
		w.decline(p, 0)
		expect("one of the first declines", fmt.Sprint("idle", i))
	}
	w.decline(p, 0)
	expect("many declines", "")
	if got := w.tick(); len(got) != 1 {
		t.Errorf("after the interval: got %v, want one offer", got)
	}
}

// A framework can drop a role while a proposal for it is on its way to the master.
func TestRefusalForDroppedRole(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quota("a", "", "cpus:1;mem:100")
	w.frameworkOf("tenant", "f", "a")
	w.agent("x", "cpus:4;mem:4000;ports:[1-1000]")
	changed := scheduler("f", "b")
	changed.Principal = "tenant"
	w.refuseAll(allocator.FrameworkChanged{Framework: changed})
	if p := w.one(); p.Role != "b" {
		t.Errorf("got an offer for %s, want one for b", p.Role)
	}
}
