package drf

import (
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func (w *world) frameworkOf(principal, id, role string) {
	w.Helper()
	f := scheduler(id, role)
	f.Principal = principal
	w.update(allocator.FrameworkAdded{Framework: f})
}

// giveBack lets some time pass, and returns a part of an offer unused.
func (w *world) giveBack(p allocator.Allocation, part resource.Resources, after time.Duration, filter *allocator.Filter) {
	w.Helper()
	w.now, w.used[p.Agent] = w.now.Add(after), w.used[p.Agent].Minus(part)
	w.update(allocator.Recovered{Framework: p.Framework, Agent: p.Agent, Resources: part.Allocate(p.Role), Filter: filter, Offered: after})
}

func TestNewFrameworksGetNoNewTurn(t *testing.T) {
	t.Parallel()
	leave := func(w *world, p allocator.Allocation, after time.Duration) { w.giveBack(p, p.Resources, after, nil) }
	decline := func(w *world, p allocator.Allocation, after time.Duration) {
		w.giveBack(p, p.Resources, after, &allocator.Filter{})
	}
	launch := func(w *world, p allocator.Allocation, after time.Duration) {
		task := parse(w, "cpus:0.01")
		w.giveBack(p, p.Resources.Minus(task), after, &allocator.Filter{})
		w.recover(p, task, nil)
	}
	for name, tt := range map[string]struct {
		answer func(*world, allocator.Allocation, time.Duration)
		after  time.Duration
		most   int
	}{
		"leave late":        {leave, time.Minute, 1},
		"leave at once":     {leave, time.Millisecond, 16},
		"decline late":      {decline, time.Minute, 1},
		"decline at once":   {decline, time.Millisecond, 16},
		"tiny task late":    {launch, time.Minute, 1},
		"tiny task earlier": {launch, 5 * time.Second, 3},
	} {
		w := newWorld(t)
		w.frameworkOf("victim", "busy", "a")
		w.agent("x", "cpus:1;mem:100")
		w.one()
		w.frameworkOf("other", "idle", "b")
		w.frameworkOf("tenant", "0", "c")
		w.agent("y", "cpus:1;mem:100")
		for turns := 0; ; {
			all := w.tick()
			if len(all) != 1 || turns > tt.most {
				t.Fatalf("%s: got %v after %d offers to the tenant, want one to the victim after %d", name, all, turns, tt.most)
			}
			if p := all[0]; p.Framework == "busy" {
				break
			} else if p.Framework == "idle" {
				decline(w, p, time.Millisecond)
			} else {
				turns++
				tt.answer(w, p, tt.after)
				w.update(allocator.FrameworkRemoved{ID: p.Framework})
				w.frameworkOf("tenant", fmt.Sprint(turns), "c")
			}
		}
	}
}

// A principal that comes last still gets what nobody else wants, and its frameworks still take turns.
func TestLastPrincipalGetsOffers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.frameworkOf("tenant", "busy", "a")
	w.agent("x", "cpus:1;mem:100")
	w.one()
	w.frameworkOf("tenant", "idle", "b")
	w.agent("y", "cpus:1;mem:100")
	for _, want := range []string{"idle", "busy", "idle", "busy"} {
		all := w.tick()
		if len(all) != 1 || all[0].Framework != want {
			t.Fatalf("got %v, want an offer to %s", all, want)
		}
		w.giveBack(all[0], all[0].Resources, time.Minute, &allocator.Filter{})
	}
}

// An idle framework costs the others of its principal nothing.
func TestPromptAnswersKeepShares(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.update(allocator.WeightsChanged{Weights: map[string]float64{"heavy": 3}})
	w.frameworkOf("p", "idle", "idle")
	w.frameworkOf("p", "heavy", "heavy")
	w.frameworkOf("q", "light", "light")
	w.agent("x", "cpus:40")
	got, task := map[string]int{}, parse(t, "cpus:1")
	for all := w.tick(); len(all) > 0; all = w.tick() {
		p := all[0]
		if p.Framework != "idle" {
			got[p.Framework]++
			p.Resources = p.Resources.Minus(task)
		}
		w.giveBack(p, p.Resources, 200*time.Millisecond, &allocator.Filter{})
	}
	if got["heavy"] != 30 || got["light"] != 10 {
		t.Errorf("got tasks %v, want 30 and 10", got)
	}
}

// A tenant can have its proposals refused, for example by reusing the ID of a framework whose tasks are still ending. Each refusal
// filters only one of its frameworks for one interval.
func TestRefusedProposalsUseUpTurns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.frameworkOf("victim", "busy", "a")
	w.agent("x", "cpus:1;mem:100")
	w.one()
	for n := range 100 {
		w.frameworkOf("tenant", fmt.Sprint(n), "c")
	}
	w.agent("y", "cpus:1;mem:100")
	for range cluster.MaxRound / cluster.TurnCost {
		w.refuseAll()
	}
	if all := w.tick(); len(all) != 1 || all[0].Framework != "busy" {
		t.Errorf("got %v, want an offer to the victim", all)
	}
}

func TestQuickDeclinesDontEndAPenalty(t *testing.T) {
	t.Parallel()
	ag, now := &cluster.Agent{}, time.Unix(1e9, 0)
	ag.Wasted(now, "tenant", 5*time.Minute)
	ag.Wasted(now.Add(time.Second), "tenant", time.Millisecond)
	ag.Wasted(now.Add(2*time.Second), "tenant", time.Millisecond)
	ag.Forgive(now.Add(3 * time.Second))
	for after, want := range map[time.Duration]int{4 * time.Minute: 1, 6 * time.Minute: 0} {
		if got := ag.Wasters(now.Add(after)); len(got) != want {
			t.Errorf("after %v, %v come last, want %d", after, got, want)
		}
	}
}
