package drf

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// busyPool is a cluster with two frameworks. "small", in role a, fills it with tasks of one CPU. "big", in role b, waits for larger ones.
type busyPool struct {
	*world
	tasks   []allocator.Allocation           // small's tasks, oldest first
	running map[[2]string]resource.Resources // by framework and agent
	held    []allocator.Allocation           // unanswered offers to frameworks other than "small"
}

func newBusyPool(t testing.TB, agents, cpus int) *busyPool {
	t.Helper()
	p := &busyPool{world: newWorld(t), running: map[[2]string]resource.Resources{}}
	for i := range agents {
		p.agent(fmt.Sprint("n", i), fmt.Sprintf("cpus:%d;mem:8192;ports:[1-100]", cpus))
	}
	p.framework("small", "a")
	p.step()
	p.framework("big", "b")
	p.step()
	p.declineHeld()
	return p
}

// launch turns a part of an offer into a task.
func (p *busyPool) launch(o allocator.Allocation, text string) allocator.Allocation {
	o.Resources = parse(p, text)
	p.occupy(o, sum(p, p.running[[2]string{o.Framework, o.Agent}], o.Resources))
	return o
}

func (p *busyPool) occupy(o allocator.Allocation, all resource.Resources) {
	p.running[[2]string{o.Framework, o.Agent}] = all
	p.update(allocator.InUse{Framework: o.Framework, Agent: o.Agent, Resources: all.Allocate(o.Role)})
}

// step advances the clock by one second. The framework "small" uses all the CPUs that it's offered.
func (p *busyPool) step() {
	for _, o := range p.tick() {
		if o.Framework != "small" {
			p.held = append(p.held, o)
			continue
		}
		rest, one := o.Resources, parse(p, "cpus:1")
		for ; rest.Contains(one); rest = rest.Minus(one) {
			p.tasks = append(p.tasks, p.launch(o, "cpus:1"))
		}
		if !rest.IsEmpty() {
			p.recover(o, rest, &allocator.Filter{Refuse: time.Hour})
		}
	}
}

// end finishes task i of the framework "small", and advances the clock by one second.
func (p *busyPool) end(i int) {
	task := p.tasks[i]
	p.tasks = slices.Delete(p.tasks, i, i+1)
	p.recover(task, task.Resources, nil)
	p.occupy(task, p.running[[2]string{task.Framework, task.Agent}].Minus(task.Resources))
	p.step()
}

// churn stops at most n tasks, oldest first. It returns true as soon as "big" gets an offer with at least the given
// CPUs. Smaller offers are declined.
func (p *busyPool) churn(n int, cpus float64) (fits bool) {
	for range n {
		p.end(0)
		if slices.ContainsFunc(p.held, func(o allocator.Allocation) bool { return o.Resources.Amount("cpus").Float() >= cpus }) {
			return true
		}
		p.declineHeld()
		p.step()
	}
	return false
}

func (p *busyPool) declineHeld() {
	for _, o := range p.held {
		p.decline(o, time.Hour)
	}
	p.held = nil
}

func (p *busyPool) wait(seconds int) {
	for range seconds {
		p.step()
		p.declineHeld()
	}
}

func (p *busyPool) ask(framework, role string, count int, amounts string) {
	p.Helper()
	q, err := resource.ParseQuantities(amounts)
	if err != nil {
		p.Fatal(err)
	}
	p.update(allocator.Waiting{Framework: framework, Requests: []allocator.Request{
		{Role: role, Since: p.now, Pieces: []allocator.Piece{{Amounts: q, Count: count}}},
	}})
}

func (p *busyPool) share(role string) allocator.Share {
	p.Helper()
	shares, err := p.a.Shares(allocator.SharesRequest{Now: p.now})
	if i := slices.IndexFunc(shares, func(s allocator.Share) bool { return s.Role == role }); err == nil && i >= 0 {
		return shares[i]
	}
	p.Fatalf("got the shares %v and error %v, want one for role %s", shares, err, role)
	return allocator.Share{}
}

func (p *busyPool) wantWaiter(role string, code allocator.ReasonCode, keptCPUs float64) {
	p.Helper()
	if w := p.share(role).Waiters[0]; w.Code != code || w.Kept["cpus"] != keptCPUs {
		p.Fatalf("got %s with %v kept, want %s with %v cpus", w.Code, w.Kept, code, keptCPUs)
	}
}

// heldTasks returns how many tasks with the given number of CPUs fit into a framework's offers.
func (p *busyPool) heldTasks(framework string, cpus int) (n int) {
	byAgent := map[string]int{}
	for _, o := range p.held {
		if o.Framework == framework {
			byAgent[o.Agent] += int(o.Resources.Amount("cpus").Float())
		}
	}
	for _, amount := range byAgent {
		n += amount / cpus
	}
	return n
}

func TestRequestEndsStarvation(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 2, 4)
	if p.churn(40, 3) {
		t.Fatal("the large task fit without a request")
	}
	p.ask("big", "b", 1, "cpus:3;mem:64;ports:2")
	if !p.churn(8, 3) {
		t.Fatalf("got no offer of 3 cpus; the request is %+v", p.share("b").Waiters)
	}
	if got := p.held[0].Resources; got.Amount("mem") == 0 || got.Amount("ports").Float() < 2 {
		t.Errorf("got an offer of %s, want mem and ports, too", got)
	}
	if len(p.tasks) != 5 {
		t.Errorf("got %d small tasks, want the 5 that fit beside the large one", len(p.tasks))
	}
}

func TestRequestBeyondTheShareGetsTheRestFromOffers(t *testing.T) {
	t.Parallel()
	for _, agents := range []int{1, 2} {
		p := newBusyPool(t, agents, 8/agents)
		p.ask("big", "b", 2, "cpus:3")
		p.ask("small", "a", 1, "cpus:1")
		for i := 0; p.heldTasks("big", 3) < 2; i++ {
			if p.end(0); i == 20 || p.share("b").Waiters[0].Kept["cpus"] > 4 {
				t.Fatalf("with %d agents, after %d tasks: got %+v, want it to fit with at most 4 cpus kept", agents, i, p.share("b"))
			}
		}
	}
}

func TestRequestAtItsShareBacksOff(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	p.ask("big", "b", 1, "cpus:6")
	p.churn(10, 6)
	p.wantWaiter("b", request.ReasonKeeping, 4)
	p.wait(60)
	p.wantWaiter("b", request.ReasonBackingOff, 0)
	if len(p.tasks) != 8 {
		t.Errorf("got %d small tasks, want 8", len(p.tasks))
	}
}

func TestUnusedRoomMakesTheTenantBackOff(t *testing.T) {
	t.Parallel()
	for name, waste := range map[string]func(*busyPool){
		"declined":  func(p *busyPool) { p.churn(1, 3) },
		"withdrawn": func(p *busyPool) { p.wait(10); p.update(allocator.Waiting{Framework: "big"}) },
		"removed":   func(p *busyPool) { p.wait(10); p.update(allocator.FrameworkRemoved{ID: "big"}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newBusyPool(t, 1, 8)
			p.ask("big", "b", 1, "cpus:3")
			p.churn(2, 3)
			waste(p)
			p.wait(12)
			p.update(allocator.FrameworkRemoved{ID: "big"})
			p.framework("again", "b/sub")
			p.ask("again", "b/sub", 1, "cpus:3")
			p.churn(2, 3)
			p.wantWaiter("b/sub", request.ReasonBackingOff, 0)
			if p.wait(30); !p.churn(3, 3) {
				t.Errorf("got %+v after the pause, want an offer", p.share("b/sub"))
			}
		})
	}
}

func TestUsedRoomCausesNoBackOff(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	p.ask("big", "b", 1, "cpus:2")
	p.churn(2, 2)
	o := p.held[0]
	p.held = nil
	p.recover(o, o.Resources.Minus(p.launch(o, "cpus:2").Resources), nil)
	p.wait(12)
	p.churn(1, 2)
	p.wantWaiter("b", request.ReasonKeeping, 1)
}

func TestRequestsThatKeepNothing(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, amounts string
		count         int
		setup         func(*busyPool)
		want          allocator.ReasonCode
	}{
		{name: "larger than any agent", amounts: "cpus:5", count: 1, want: request.ReasonNeverFits},
		{name: "too many pieces", amounts: "cpus:3", count: 3, want: request.ReasonNeverFits},
		{name: "overflow", amounts: "cpus:3", count: 1 << 62, want: request.ReasonNeverFits},
		{name: "unknown resource", amounts: "cpus:1;tpus:1", count: 1, want: request.ReasonNeverFits},
		{name: "over the limit", amounts: "cpus:3", count: 1, want: allocator.ReasonQuotaLimit, setup: func(p *busyPool) {
			p.update(allocator.QuotaChanged{Quotas: map[string]allocator.Quota{"b": cpuQuota(p, 0, 2)}})
		}},
		{name: "suppressed", amounts: "cpus:3", count: 1, want: allocator.ReasonSuppressed, setup: func(p *busyPool) {
			f := scheduler("big", "b")
			f.Suppressed = f.Roles
			p.update(allocator.FrameworkChanged{Framework: f})
		}},
		{name: "all is guaranteed to others", amounts: "cpus:3", count: 1, want: allocator.ReasonShare, setup: func(p *busyPool) {
			p.update(allocator.QuotaChanged{Quotas: map[string]allocator.Quota{"a": cpuQuota(p, 8, 8)}})
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			p := newBusyPool(t, 2, 4)
			if c.setup != nil {
				c.setup(p)
			}
			p.ask("big", "b", c.count, c.amounts)
			p.churn(4, 100)
			if p.wantWaiter("b", c.want, 0); len(p.tasks) != 8 {
				t.Errorf("got %d small tasks, want 8", len(p.tasks))
			}
		})
	}
}

func cpuQuota(t testing.TB, guarantee, limit int) allocator.Quota {
	t.Helper()
	g, err := resource.ParseQuantities(fmt.Sprint("cpus:", guarantee))
	if err != nil {
		t.Fatal(err)
	}
	l, err := resource.NewLimits(resource.NamedLimit{Name: "cpus", Limit: resource.Finite(resource.Scalar(1000 * limit))})
	if err != nil {
		t.Fatal(err)
	}
	return allocator.Quota{Guarantees: g, Limits: l}
}

func TestFairShares(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		change func(*busyPool) allocator.Update
		a, b   float64
	}{
		"an idle role doesn't count": {a: 6, b: 6, change: func(*busyPool) allocator.Update {
			return allocator.FrameworkAdded{Framework: scheduler("idle", "c")}
		}},
		"weights": {a: 3, b: 9, change: func(*busyPool) allocator.Update { return allocator.WeightsChanged{Weights: map[string]float64{"b": 3}} }},
		"limit": {a: 2, b: 10, change: func(p *busyPool) allocator.Update {
			return allocator.QuotaChanged{Quotas: map[string]allocator.Quota{"a": cpuQuota(p, 0, 2)}}
		}},
		"guarantee": {a: 8, b: 4, change: func(p *busyPool) allocator.Update {
			return allocator.QuotaChanged{Quotas: map[string]allocator.Quota{"a": cpuQuota(p, 8, 12)}}
		}},
		"guarantee of an absent role": {a: 4, b: 4, change: func(p *busyPool) allocator.Update {
			return allocator.QuotaChanged{Quotas: map[string]allocator.Quota{"c/d": cpuQuota(p, 4, 12)}}
		}},
	} {
		p := newBusyPool(t, 1, 12)
		p.ask("big", "b", 1, "cpus:3")
		p.update(c.change(p))
		if a, b := p.share("a").Fair["cpus"], p.share("b").Fair["cpus"]; a != c.a || b != c.b {
			t.Errorf("%s: got %v and %v cpus, want %v and %v", name, a, b, c.a, c.b)
		}
	}
}

func TestRequestLeavesAnAgentWhereNoTaskEnds(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 2, 4)
	on := func(agent string) int {
		return slices.IndexFunc(p.tasks, func(o allocator.Allocation) bool { return o.Agent == agent })
	}
	p.ask("big", "b", 1, "cpus:3")
	p.step()
	stuck, other := "n0", "n1"
	p.end(on(stuck))
	p.end(on(stuck))
	p.wantWaiter("b", request.ReasonKeeping, 2)
	for i := 0; p.heldTasks("big", 3) == 0; i++ {
		if p.wait(5); i == 20 {
			t.Fatalf("got %+v, want an offer of agent %s", p.share("b"), other)
		}
		p.end(on(other))
	}
}

func TestTwoRequestsDontWaitForEachOther(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 3, 4)
	p.framework("other", "c")
	p.ask("big", "b", 1, "cpus:4")
	p.ask("other", "c", 1, "cpus:4")
	for i := 0; p.heldTasks("big", 4) == 0 || p.heldTasks("other", 4) == 0; i++ {
		p.held = slices.DeleteFunc(p.held, func(o allocator.Allocation) bool {
			if o.Resources.Amount("cpus").Float() >= 4 {
				return false
			}
			p.decline(o, time.Hour)
			return true
		})
		if p.end(0); i == 40 {
			t.Fatalf("got %+v and %+v, want offers for both", p.share("b"), p.share("c"))
		}
	}
}

// After random changes, the totals must still be right. The allocator must never set aside more than the fair share for
// a request, and must release all that it set aside once the requests end.
func TestKeptRoomAddsUp(t *testing.T) {
	t.Parallel()
	for seed := range uint64(30) {
		random, p := rand.New(rand.NewPCG(seed, 1)), newBusyPool(t, 3, 4)
		for range 150 {
			p.disturb(random)
			p.step()
			if r := p.a.cluster.Frameworks["big"].Find("b"); r.Node.Kept.Get(vector.CPUs) > r.Node.Parent.Fair.Get(vector.CPUs) {
				t.Fatalf("seed %d: got %+v, want no more kept than the fair share", seed, p.share("b"))
			}
		}
		p.update(allocator.Waiting{Framework: "big"}, allocator.Waiting{Framework: "small"})
		headroom := slices.Clone(p.a.cluster.Quotas.Headroom)
		p.update(allocator.QuotaChanged{Quotas: maps.Clone(p.a.cluster.Quotas.Source)})
		if root := p.a.cluster.Tree.Root; !root.Kept.IsZero() ||
			root.Occupied.Get(vector.CPUs) != int64(1000*len(p.tasks)) || headroom.Get(vector.CPUs) != p.a.cluster.Quotas.Headroom.Get(vector.CPUs) {
			t.Fatalf("seed %d: got %v kept, %v occupied by %d tasks, and a headroom of %v instead of %v",
				seed, root.Kept, root.Occupied, len(p.tasks), headroom, p.a.cluster.Quotas.Headroom)
		}
	}
}

func (p *busyPool) disturb(random *rand.Rand) {
	switch n := random.IntN(20); {
	case n < 2:
		p.ask("big", "b", 1+random.IntN(3), fmt.Sprint("mem:64;ports:1;cpus:", 1+random.IntN(5)))
	case n == 2:
		p.ask("small", "a", 1, "cpus:1")
	case n == 3:
		p.update(allocator.QuotaChanged{Quotas: map[string]allocator.Quota{[]string{"a", "b", "c"}[random.IntN(3)]: cpuQuota(p, random.IntN(6), 9)}})
	case n == 4:
		id := fmt.Sprint("n", random.IntN(3))
		there := func(o allocator.Allocation) bool { return o.Agent == id }
		p.tasks, p.held = slices.DeleteFunc(p.tasks, there), slices.DeleteFunc(p.held, there)
		delete(p.running, [2]string{"small", id})
		delete(p.used, id)
		p.update(allocator.AgentRemoved{ID: id})
		p.agent(id, "cpus:4;mem:8192;ports:[1-100]")
	case n < 12:
		p.declineHeld()
	case len(p.tasks) > 0:
		p.end(random.IntN(len(p.tasks)))
	}
}

// An ordinary offer includes all of the agent's free memory, so holding one makes the dominant share of "big" larger than that
// of "small". That must not stop "big" from getting the rest of its request.
func TestHeldOfferDoesNotStopTheRestOfARequest(t *testing.T) {
	t.Parallel()
	for seed := range uint64(20) {
		p, random := newBusyPool(t, 2, 4), rand.New(rand.NewPCG(seed, 0))
		p.ask("big", "b", 2, "cpus:3;mem:128")
		for i := 0; p.heldTasks("big", 3) < 2; i++ {
			if p.end(random.IntN(len(p.tasks))); i == 20 || p.share("b").Waiters[0].Kept["cpus"] > 4 {
				t.Fatalf("seed %d, after %d tasks: got %+v, want it to fit with at most 4 cpus kept", seed, i, p.share("b"))
			}
		}
	}
}

func TestRequestBeyondTheShareCannotEmptyTheCluster(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 2, 4)
	p.ask("big", "b", 8, "cpus:1")
	for range 20 {
		if p.end(0); len(p.tasks) == 0 {
			t.Fatal("the other role has lost all of its room")
		}
	}
}

func TestTooLargeRequestDoesNotStopOneThatFits(t *testing.T) {
	t.Parallel()
	for name, giveUp := range map[string]func(*busyPool){
		"timed out": func(p *busyPool) { p.wait(60) },
		"withdrawn": func(p *busyPool) { p.wait(20); p.update(allocator.Waiting{Framework: "big"}); p.wait(12) },
	} {
		p := newBusyPool(t, 1, 8)
		p.ask("big", "b", 1, "cpus:6")
		p.churn(10, 6)
		giveUp(p)
		p.ask("big", "b", 1, "cpus:7")
		p.churn(2, 7)
		p.wantWaiter("b", request.ReasonBackingOff, 0)
		if p.ask("big", "b", 1, "cpus:4"); !p.churn(4, 4) {
			t.Fatalf("%s: got %+v, want an offer", name, p.share("b"))
		}
		p.wait(12) // big doesn't use this offer either
		p.churn(2, 4)
		p.wantWaiter("b", request.ReasonBackingOff, 0)
	}
}

func TestGrowingDoesNotAvoidTheBackOff(t *testing.T) {
	t.Parallel()
	p := newBusyPool(t, 1, 8)
	p.ask("big", "b", 1, "cpus:6")
	p.churn(10, 6)
	p.wait(60)
	p.ask("big", "b", 1, "cpus:4")
	p.churn(3, 4)
	p.ask("big", "b", 1, "cpus:6")
	p.wait(12)
	p.ask("big", "b", 1, "cpus:4")
	p.churn(2, 4)
	p.wantWaiter("b", request.ReasonBackingOff, 0)
}
