package drf

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// matching returns a framework that only takes agents whose hostname matches one of the expressions.
func matching(t testing.TB, id, principal string, expressions ...string) allocator.Framework {
	t.Helper()
	f := scheduler(id, "*")
	f.Principal = principal
	var c allocator.RoleConstraints
	for _, e := range expressions {
		one, err := allocator.NewConstraint(allocator.SelectHostname, "", allocator.TextMatches, e)
		if err != nil {
			t.Fatal(err)
		}
		c.Groups = append(c.Groups, allocator.ConstraintGroup{Constraints: []allocator.Constraint{one}})
	}
	f.Constraints = map[string]allocator.RoleConstraints{"*": c}
	return f
}

// slowExpressions take long to match, and match nothing.
func slowExpressions(n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = fmt.Sprintf("(.*a|.*e|.*m){8}%d", i)
	}
	return all
}

// A principal with many slow expressions doesn't delay the offers of others, even if the constraints change all the
// time.
func TestSlowConstraintsDelayOnlyTheirPrincipal(t *testing.T) {
	t.Parallel()
	const agents, frameworks = 400, 10
	w := newWorld(t)
	for i := range agents {
		w.agent(fmt.Sprintf("a%03d", i), "cpus:1;mem:1024")
	}
	for i := range frameworks {
		w.update(allocator.FrameworkAdded{Framework: matching(t, fmt.Sprintf("slow%d", i), "slow", slowExpressions(100)...)})
	}
	w.update(allocator.FrameworkAdded{Framework: matching(t, "victim", "victim", `a[0-9]+\.example\.com`)})
	if got := len(w.allocate()); got != agents {
		t.Errorf("the victim got offers of %d agents in the first cycle, want %d", got, agents)
	}
	if spent := w.a.cluster.Efforts["slow"].Spent; spent > 2*cluster.MaxEffort {
		t.Errorf("%d steps were spent on the constraints of one principal, want at most %d", spent, 2*cluster.MaxEffort)
	}
}

// A principal that is never content with what there is doesn't keep others waiting, either.
func TestManyChoosyRolesDelayOnlyTheirPrincipal(t *testing.T) {
	t.Parallel()
	const agents, roles = 600, 1000
	w := newWorld(t)
	for i := range agents {
		w.agent(fmt.Sprintf("a%03d", i), "cpus:1;mem:1024")
	}
	victim := scheduler("victim", "victim")
	victim.Principal = "victim"
	w.update(allocator.FrameworkAdded{Framework: choosy(t, roles)}, allocator.FrameworkAdded{Framework: victim})
	calls, got := 0, 0
	for ; got < agents && calls < 1000; calls++ {
		got += len(w.allocate())
		if w.a.cluster.Asked > cluster.MaxAsked+roles+1 {
			t.Fatalf("one call asked %d clients, want at most %d", w.a.cluster.Asked, cluster.MaxAsked)
		}
	}
	if got != agents {
		t.Errorf("the victim got offers of %d agents, want %d", got, agents)
	}
	if spent := w.a.cluster.Efforts["choosy"].Spent; spent > cluster.MaxEffort+cluster.FitEffort {
		t.Errorf("%d steps were spent on one principal, want at most %d", spent, cluster.MaxEffort)
	}
	w.update(allocator.FrameworkRemoved{ID: "choosy"})
	if w.a.cluster.Efforts["choosy"] != nil {
		t.Error("the principal isn't forgotten")
	}
}

// choosy returns a framework that wants more than any agent has, in many roles.
func choosy(t testing.TB, roles int) allocator.Framework {
	t.Helper()
	f := scheduler("choosy")
	f.Principal, f.MinAllocatable = "choosy", map[string][]resource.Quantities{}
	most, err := resource.NewQuantities(resource.Quantity{Name: "cpus", Amount: 1_000_000_000})
	if err != nil {
		t.Fatal(err)
	}
	for i := range roles {
		role := fmt.Sprintf("r%03d", i)
		f.Roles = append(f.Roles, role)
		f.MinAllocatable[role] = []resource.Quantities{most}
	}
	return f
}

// All agents are checked in the end, each of them once, and again when they change.
func TestConstraintsAreCheckedOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for i := range 100 {
		w.agent(fmt.Sprintf("a%02d", i), "cpus:1;mem:1024")
	}
	w.update(allocator.FrameworkAdded{Framework: matching(t, "f", "p", append(slowExpressions(99), "a99.*", "new")...)})
	for range 100 {
		w.allocate()
		w.now = w.now.Add(time.Second)
	}
	if got := w.used["a99"]; got.IsEmpty() {
		t.Fatal("the framework never got the agent that satisfies its constraints")
	}
	w.update(allocator.Revived{Framework: "f"})
	w.allocate()
	if spent := w.a.cluster.Efforts["p"].Spent; spent > 100*cluster.FitEffort {
		t.Errorf("agents are checked again, with %d steps", spent)
	}
	// The last agent takes the place of one that leaves.
	w.update(allocator.AgentRemoved{ID: "a00"})
	changed := w.a.cluster.Agents["a50"].Agent
	changed.Hostname = "new"
	w.update(allocator.AgentChanged{Agent: changed})
	w.now = w.now.Add(time.Second)
	var got []string
	for _, x := range w.allocate() {
		got = append(got, x.Agent)
	}
	if strings.Join(got, " ") != "a50" {
		t.Errorf("after one agent has changed, there are offers of %q, want it only", got)
	}
}

// BenchmarkSlowConstraints shows what MaxEffort means in time.
func BenchmarkSlowConstraints(b *testing.B) {
	f := matching(b, "f", "p", slowExpressions(100)...)
	c := cluster.NewConstraints(f.Constraints["*"])
	a := &allocator.Agent{Hostname: "a001.example.com"}
	for b.Loop() {
		c.Match(a)
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(c.Steps*(len(a.Hostname)+1))*cluster.MaxEffort/1e6, "ms/interval")
}

// A long list of minimums takes long to compare with an agent, so it counts as more work.
func TestManyMinimumsCountAsMoreWork(t *testing.T) {
	t.Parallel()
	w, f := newWorld(t), choosy(t, 1)
	f.MinAllocatable["r000"] = slices.Repeat(f.MinAllocatable["r000"], 400)
	w.agent("x", "cpus:1;mem:1024")
	w.update(allocator.FrameworkAdded{Framework: f})
	w.allocate()
	if spent := w.a.cluster.Efforts["choosy"].Spent; spent < 100*cluster.FitEffort {
		t.Errorf("400 minimums count as %d steps", spent)
	}
}
