package drf

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// inOrder counts the clients that a search may have to go through.
func (w *world) inOrder() (n int) {
	w.a.cluster.Tree.Root.Each(func(*cluster.Client) bool {
		n++
		return true
	})
	return n
}

// A principal without effort costs nothing on the remaining agents, and still gets each of them in the end.
func TestWaitingPrincipalLeavesTheOrder(t *testing.T) {
	t.Parallel()
	const agents, roles = 300, 1000
	w := newWorld(t)
	for i := range agents {
		w.agent(fmt.Sprint("a", i), "cpus:1;mem:1024")
	}
	modest := scheduler("modest", "z") // it comes last
	modest.Principal = "choosy"
	w.update(allocator.FrameworkAdded{Framework: allocator.Framework{ID: "idle", Principal: "other", Roles: []string{"y"}}})
	w.update(allocator.FrameworkAdded{Framework: choosy(t, roles)}, allocator.FrameworkAdded{Framework: modest})
	got := 0
	finish := func() {
		for got += len(w.tick()); w.a.offers.InCycle(); {
			got += len(w.allocate())
		}
	}
	if finish(); got == agents || w.inOrder() != 0 {
		t.Errorf("after %d offers, %d clients are in the order, want none", got, w.inOrder())
	}
	if finish(); got != agents || w.inOrder() != roles+1 {
		t.Errorf("in the next interval, got offers of %d agents and %d clients in the order, want all", got, w.inOrder())
	}
}

func TestLonePrincipalDoesNotWait(t *testing.T) {
	t.Parallel()
	const agents, roles = 300, 1000
	w := newWorld(t)
	for i := range agents {
		w.agent(fmt.Sprint("a", i), "cpus:1;mem:1024")
	}
	modest := scheduler("modest", "z") // it comes last
	modest.Principal = "choosy"
	w.update(allocator.FrameworkAdded{Framework: choosy(t, roles)}, allocator.FrameworkAdded{Framework: modest})
	got := len(w.tick())
	for w.a.offers.InCycle() {
		got += len(w.allocate())
	}
	if got < agents-1 { // the agent at which its effort ran out waits for the next cycle
		t.Errorf("got offers of %d of %d agents in one cycle", got, agents)
	}
}

// Clients that come last aren't asked, but skipping them takes time, too.
func TestSkippingTakesEffort(t *testing.T) {
	t.Parallel()
	const roles = 1000
	w := newWorld(t)
	w.agent("x", "cpus:1;mem:1024")
	w.a.cluster.Agents["x"].Wasted(w.now, "choosy", time.Minute)
	w.update(allocator.FrameworkAdded{Framework: choosy(t, roles)})
	w.framework("victim", "z")
	w.one()
	if spent, want := w.a.cluster.Efforts["choosy"].Spent, (roles-cluster.FreeSkips)*cluster.SkipEffort; spent != want {
		t.Errorf("skipping counts as %d steps, want %d", spent, want)
	}
}

func TestManyReservationsCountAsMoreWork(t *testing.T) {
	t.Parallel()
	w, total := newWorld(t), "cpus:1"
	for i := range 400 {
		total += fmt.Sprintf(";mem(role%d):1", i)
	}
	w.agent("x", total)
	w.update(allocator.FrameworkAdded{Framework: choosy(t, 1)})
	w.allocate()
	if spent := w.a.cluster.Efforts["choosy"].Spent; spent < 50*cluster.FitEffort {
		t.Errorf("an agent with 400 reservations counts as %d steps", spent)
	}
}

// Ports are counted only once, so 400 minimums should take about as long as one.
func BenchmarkManyMinimums(b *testing.B) {
	ranges := make([]string, 10_000)
	for i := range ranges {
		ranges[i] = fmt.Sprintf("%d-%[1]d", 2*i)
	}
	ports := parse(b, "ports:["+strings.Join(ranges, ",")+"]")
	more, err := resource.ParseQuantities("ports:10001")
	if err != nil {
		b.Fatal(err)
	}
	for _, minimums := range []int{1, 400} {
		sets := append(slices.Repeat([]resource.Quantities{more}, minimums), ports.Cardinalities())
		b.Run(fmt.Sprint(minimums), func(b *testing.B) {
			for b.Loop() {
				if cluster.Enough(sets[:minimums], ports) || !cluster.Enough(sets, ports) {
					b.Fatal("wrong answer")
				}
			}
		})
	}
}

// Each role of each framework can decline each agent once before any gets it again. The master's limits don't cover that memory.
func TestPassingTakesLittleMemory(t *testing.T) { //nolint:paralleltest // it measures the heap
	const agents, roles = 100, 300
	w, f := newWorld(t), choosy(t, roles)
	f.MinAllocatable = nil
	for i := range agents {
		w.agent(fmt.Sprint("a", i), "cpus:1;mem:1024")
	}
	w.update(allocator.FrameworkAdded{Framework: f})
	decline := func(rounds int) {
		for range rounds {
			for _, p := range w.tick() {
				w.decline(p, 0)
			}
		}
	}
	decline(10)
	before := heapSize()
	decline(roles - 20)
	if each := (heapSize() - before) / (agents * roles); each > 4 {
		t.Errorf("each declined offer takes %d bytes", each)
	}
	runtime.KeepAlive(w)
}

// A new framework may get the slot of one that has left, but not its place at the end of the line.
func TestSlotsAreReusedClean(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.agent("x", "cpus:1;mem:1024")
	w.agent("y", "cpus:1;mem:1024")
	x, y := w.a.cluster.Agents["x"], w.a.cluster.Agents["y"]
	w.framework("old", "a")
	w.framework("new", "a")
	old, other := w.a.cluster.Client("old", "a"), w.a.cluster.Client("new", "a")
	w.a.cluster.Slots.Pass(x, old)
	w.update(allocator.FrameworkRemoved{ID: "old"})
	w.a.cluster.Slots.Pass(y, other)
	if len(w.a.cluster.Slots.Clients) != 1 || x.Passed.Has(other.Slot) || !y.Passed.Has(other.Slot) {
		t.Errorf("got %d slots, and the bits %b and %b", len(w.a.cluster.Slots.Clients), x.Passed, y.Passed)
	}
}

// spentOnPorts returns the work to ask a client about an agent whose free ports are split into the given number of ranges.
func spentOnPorts(t *testing.T, ranges int, limits, minimum string) int {
	t.Helper()
	w, taken := newWorld(t), []string{"0-0"}
	for i := range ranges - 1 {
		taken = append(taken, fmt.Sprintf("%d-%[1]d", 2*i+2))
	}
	w.agent("x", "cpus:2;mem:1024;ports:[0-65535]")
	w.quota("r000", "", limits)
	w.update(allocator.Allocated{Framework: "other", Agent: "x", Resources: parse(t, "ports:["+strings.Join(taken, ",")+"]").Allocate("other")})
	f := choosy(t, 1)
	f.MinAllocatable["r000"][0] = quotaOf(t, minimum, "").Guarantees
	w.update(allocator.FrameworkAdded{Framework: f})
	w.allocate()
	return w.a.cluster.Efforts["choosy"].Spent
}

// A task that takes every other port leaves thousands of ranges.
func TestRangesAndQuotasCountAsMoreWork(t *testing.T) {
	t.Parallel()
	if spent := spentOnPorts(t, 10_000, "cpus:10", "cpus:3"); spent != cluster.FitEffort {
		t.Errorf("an agent whose ranges aren't read counts as %d steps", spent)
	}
	if spent := spentOnPorts(t, 10_000, "cpus:10", "ports:70000"); spent < 100*cluster.FitEffort {
		t.Errorf("an agent with 10,000 ranges counts as %d steps", spent)
	}
	if spent := spentOnPorts(t, 20, "cpus:1", "cpus:3"); spent <= cluster.FitEffort {
		t.Errorf("an offer that a quota reduces counts as %d steps", spent)
	}
}

func TestQuotasDontCopyRanges(t *testing.T) {
	t.Parallel()
	w, free := newWorld(t), parse(t, "cpus:2;mem:1024;ports:[1-1,3-3]")
	w.quota("a", "", "cpus:1")
	cut, _, err := w.a.cluster.Quotas.Reduce(w.a.cluster.Names, w.a.cluster.Quotas.Of("a"), free, false)
	if err != nil || !cut.Equal(parse(t, "cpus:1;mem:1024;ports:[1-1,3-3]")) {
		t.Fatalf("got %s and %v", cut, err)
	}
	if &slices.Collect(cut.All())[2].Ranges[0] != &slices.Collect(free.All())[2].Ranges[0] {
		t.Error("the ranges were copied")
	}
}

// What a limit leaves of an agent is worked out once for all frameworks below it, so a team with many doesn't wait for its offers.
func TestFrameworksShareTheWorkForTheirQuota(t *testing.T) {
	t.Parallel()
	const frameworks = 30
	w := newWorld(t)
	w.agent("x", "cpus:2;mem:1024")
	w.quota("r000", "", "cpus:1")
	for i := range frameworks {
		f := choosy(t, 1)
		f.ID = fmt.Sprint("f", i)
		w.update(allocator.FrameworkAdded{Framework: f})
	}
	w.framework("unlimited", "z")
	if got := w.allocate(); len(got) != 1 || !got[0].Resources.Equal(parse(t, "cpus:2;mem:1024")) {
		t.Errorf("the framework without a limit should get the whole agent, got %v", got)
	}
	if spent, want := w.a.cluster.Efforts["choosy"].Spent, frameworks*cluster.FitEffort+cluster.CutEffort; spent != want {
		t.Errorf("got %d steps, want %d", spent, want)
	}
}

// Each shared volume of an offer is counted at each level of its role.
func TestOffersWithManySharedVolumesTakeEffort(t *testing.T) {
	t.Parallel()
	const agents = 40
	w, volumes := newWorld(t), sharedVolumes(t, 250)
	for i := range agents {
		w.agent(fmt.Sprint(i), "cpus:1", func(a *allocator.Agent) { a.Total = sum(t, a.Total, volumes) })
	}
	f := scheduler("f", "eng"+strings.Repeat("/a", 15))
	f.Principal, f.Capabilities.SharedResources = "mallory", true
	w.update(allocator.FrameworkAdded{Framework: f}, allocator.FrameworkAdded{Framework: allocator.Framework{ID: "idle", Principal: "other", Roles: []string{"y"}}})
	first := len(w.allocate())
	if later := len(w.tick()); first == agents || first+later != agents {
		t.Errorf("got %d offers at once and %d in the next interval, want %d in two parts", first, later, agents)
	}
}
