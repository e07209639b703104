//go:build linux

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/sim/crowd"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// pool is a real master and allocator, with agents that only speak the protocol.
type pool struct {
	*cluster.Cluster
	crowd  crowd.Crowd
	link   string
	agents int
}

func newPool(t *testing.T, config ...string) *pool {
	t.Helper()
	p := &pool{link: cluster.FreeAddress(t)}
	p.Cluster = cluster.New(t, cluster.Site{
		NoAuthorizer: true, Master: fmt.Sprintf("insecure = true\nagent_listen = %q\nmax_agents_per_certificate = 1000", p.link),
		Allocator: "config {\n" + strings.Join(config, "\n") + "\n}",
	})
	p.Agents = nil
	p.Start()
	t.Cleanup(p.crowd.Wait)
	return p
}

func (p *pool) add(n int, resources string) {
	p.T.Helper()
	total, err := resource.Parse(resources, "*")
	for ; n > 0 && err == nil; n-- {
		p.agents++
		info := &mesos.AgentInfo{Hostname: new(fmt.Sprint("node-", p.agents)), Resources: wire.ToMesos(total, wire.Format{RefinedReservations: true})}
		err = p.crowd.Add(p.T.Context(), crowd.Registration(p.agents, info), []string{p.link}, crowd.Direct("tcp", p.link))
	}
	if err == nil {
		err = p.crowd.Registered(p.T.Context(), 0)
	}
	if err != nil {
		p.T.Fatal(err)
	}
}

func (p *pool) subscribe(roles ...string) (all []*cluster.Framework) {
	for _, role := range roles {
		all = append(all, cluster.Subscribe(p.T, p.Cluster, multiRole(role), cluster.Capable(mesos.FrameworkInfo_Capability_REVOCABLE_RESOURCES)))
	}
	return all
}

func areOffered(all []*cluster.Framework, cpus ...float64) {
	for i, f := range all {
		f.T.Helper()
		holdsOffers(f, cpus[i])
	}
}

// noInterval lets a test pass only if nothing waits for the interval.
const noInterval = `allocation_interval = "1h"`

func TestFairShares(t *testing.T) {
	t.Parallel()
	p := newPool(t, noInterval)
	all := p.subscribe("eng/a", "eng/b", "eng/b", "ops")
	p.add(24, "cpus:1;mem:64")
	areOffered(all, 6, 3, 3, 12)
	prints(p.Cluster, "weights set eng 2", "set to 2")
	areOffered(all, 8, 4, 4, 8)
	prints(p.Cluster, "weights set eng/a 3", "set to 3")
	areOffered(all, 12, 2, 2, 8)
	all[3].Disconnect()
	areOffered(all[:3], 18, 3, 3)
}

func TestWhatSharesCount(t *testing.T) {
	t.Parallel()
	p := newPool(t, noInterval, `fairness_exclude = ["licenses"]`)
	all := p.subscribe("b", "a/x")
	p.add(1, "cpus:1;licenses:5;ports:[1-100]") // the name decides a tie
	areOffered(all, 0, 1)
	p.add(1, "cpus:2")
	areOffered(all, 2, 1)
	p.add(1, "cpus:4") // ports and licenses don't count
	areOffered(all, 2, 5)
	p.add(1, "cpus(a):1") // only for a and below
	areOffered(all, 2, 6)
	p.add(1, `[{"name":"cpus","type":"SCALAR","scalar":{"value":1}},{"name":"mem","type":"SCALAR","scalar":{"value":64},"revocable":{}}]`)
	areOffered(all, 3, 6)
	p.add(1, "cpus:1") // b has fewer cpus, but all memory
	areOffered(all, 3, 7)
}

// With DRF, the first framework would get nothing more. The chance that it gets nothing here is below 1e-12.
func TestRandomOrder(t *testing.T) {
	t.Parallel()
	p := newPool(t, `role_sorter = "random"`, `framework_sorter = "random"`)
	all := p.subscribe("a")
	p.add(1, "cpus:1000")
	all[0].Offer(nil)
	all = append(all, p.subscribe("a", "b")...)
	p.add(100, "cpus:1")
	for _, f := range all {
		f.Offer(nil)
	}
}

func TestNoFrameworkStarves(t *testing.T) {
	t.Parallel()
	p := newPool(t, `allocation_interval = "1ms"`)
	large := p.subscribe("large")[0]
	p.add(1, "cpus:100")
	large.Offer(nil)
	idle := p.subscribe(slices.Repeat([]string{"a", "b/c"}, 10)...)
	p.add(1, "cpus:1")
	cluster.Eventually(t, "the framework with the largest share gets an offer", func() error {
		for _, f := range idle {
			if o := f.TakeOffer(nil); o != nil {
				f.Decline(o, 0)
			}
		}
		if len(large.Offers()) == 0 {
			return fmt.Errorf("%d idle frameworks come first", len(idle))
		}
		return nil
	})
}

func TestReturnedResourcesDoNotWait(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, cluster.Site{NoIsolator: true, NoAuthorizer: true, Allocator: "config { " + noInterval + " }"})
	f := cluster.Subscribe(t, c)
	f.Run(sleeperWith("t", 1))
	holdsOffers(f, 3)
	f.Decline(f.Offer(nil), time.Hour)
	f.Kill("t", time.Second)
	holdsOffers(f, 4) // more than it has declined
}

func TestQuotaKeepsDisksWhole(t *testing.T) {
	t.Parallel()
	p := newPool(t)
	prints(p.Cluster, "quota set a --limit disk:150", "set.")
	f := p.subscribe("a")[0]
	p.add(2, `[{"name":"disk","type":"SCALAR","scalar":{"value":100},"disk":{"source":{"type":"MOUNT","mount":{"root":"/m"}}}},
		{"name":"cpus","type":"SCALAR","scalar":{"value":1}}]`)
	if disk := cluster.Amount(f.Offer(nil), "disk") + cluster.Amount(f.Offer(nil), "disk"); disk != 100 {
		t.Errorf("got offers for %g MB, want one disk of 100", disk)
	}
}

// One batch of proposals has 20 MB, which is more than a message may have.
func TestOffersWithLongLabels(t *testing.T) {
	t.Parallel()
	p := newPool(t)
	prints(p.Cluster, "quota set a/x --limit cpus:0", "set.")
	all := p.subscribe(slices.Repeat([]string{"a/x"}, 10)...)
	p.add(100, `[{"name":"cpus","type":"SCALAR","scalar":{"value":1},"reservations":[{"type":"STATIC","role":"a","labels":{"labels":[{"key":"`+
		strings.Repeat("x", 200_000)+`"}]}}]}]`)
	prints(p.Cluster, "quota remove a/x", "removed")
	areOffered(all, slices.Repeat([]float64{10}, 10)...)
	if log := p.Master.Output(); strings.Contains(log, "allocator stream ended") {
		t.Error("the allocator's stream has ended")
	}
}

func TestSmallestOffers(t *testing.T) {
	t.Parallel()
	p := newPool(t, noInterval, `min_allocatable = "cpus:2|cpus:1;mem:64"`)
	needs := func(role string, cpus float64) *cluster.Framework {
		least := []*mesos.OfferFilters_ResourceQuantities{{Quantities: map[string]*mesos.Value_Scalar{"cpus": {Value: &cpus}}}}
		return cluster.Subscribe(t, p.Cluster, multiRole(role), cluster.With(func(i *mesos.FrameworkInfo) {
			i.OfferFilters = map[string]*mesos.OfferFilters{role: {MinAllocatableResources: &mesos.OfferFilters_MinAllocatableResources{Quantities: least}}}
		}))
	}
	all := append(p.subscribe("b"), needs("a", 8))
	for _, agent := range []string{"cpus:1.5", "cpus:1;mem:64", "cpus:4"} {
		p.add(1, agent)
	}
	areOffered(all, 5, 0)
	holdsOffers(needs("c", 1), 1.5)
}

func TestScopeOfFilters(t *testing.T) {
	t.Parallel()
	p := newPool(t, `allocation_interval = "10ms"`)
	f := cluster.Subscribe(t, p.Cluster, multiRole("a", "b"))
	p.add(2, "cpus:1")
	for range 4 { // each agent in each role
		f.Decline(f.Offer(nil), time.Hour)
	}
	prints(p.Cluster, "explain "+f.ID.GetValue(), "filtered a 2", "filtered b 2")
	other := p.subscribe("a")[0]
	holdsOffers(other, 2)
	other.Teardown()
	f.Revive()
	holdsOffers(f, 2)
}

// A tenant can't keep an agent's offers by replacing its framework again and again.
func TestReplacedFrameworksGetNoNewTurn(t *testing.T) {
	t.Parallel()
	p := newPool(t)
	large := p.subscribe("large")[0]
	p.add(1, "cpus:100")
	large.Offer(nil)
	subscribe := func() *cluster.Framework {
		return cluster.Subscribe(t, p.Cluster, multiRole("greedy"), ofPrincipal("greedy"))
	}
	f := subscribe()
	p.add(1, "cpus:1")
	for turns := 0; len(large.Offers()) == 0; turns++ {
		if turns > 20 {
			t.Fatalf("one principal has got %d offers in a row", turns)
		}
		next := subscribe()
		f.Teardown()
		f = next
		cluster.Eventually(t, "the agent is offered again", func() error {
			if len(f.Offers())+len(large.Offers()) == 0 {
				return errNotYet("nobody has an offer")
			}
			return nil
		})
	}
}
