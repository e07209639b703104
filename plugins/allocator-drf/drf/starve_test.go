package drf

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"pgregory.net/rapid"
)

const (
	// rivalStep is how often the tenants of a rivalry act.
	rivalStep = 250 * time.Millisecond
	// hoardingTimeout is how long the master lets a principal have more ports in offers than it may use.
	hoardingTimeout = 15 * time.Second
	// longestWait is how long the bystander may have to wait for an offer that it can use. Its own filters last up to half of that.
	longestWait = 10 * time.Second
)

// tactic is how one of the hostile tenant's frameworks answers its offers.
type tactic struct {
	AnySize bool          // it takes offers without cpus and mem
	Hold    time.Duration // before it answers
	Timed   bool          // it then also waits until the bystander has an offer, and so can't take another
	Ports   uint64        // for a tiny task; it declines if this is 0
	Runs    time.Duration // how long the task runs
}

// bystander is an ordinary framework. Its tasks need everything in one offer, and end at once. It refuses what it declines for at least a
// second, so that the pieces of an agent can come together again.
type bystander struct {
	Latency, Refuse time.Duration
	Ports           uint64
}

// lease is an offer or a task.
type lease struct {
	allocator.Allocation
	since time.Time
}

// rivalry is a hostile tenant and a bystander who share an agent.
type rivalry struct {
	*world
	bystander     bystander
	tactics       map[string]tactic // by framework
	offers, tasks []lease
	launched      time.Time // by the bystander
	mostPorts     uint64    // that the master lets the tenant use
}

// A tenant whose quota leaves half of an agent to others can't keep them from it, however it answers its offers.
func TestLimitedTenantStarvesNobody(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		r := drawRivalry(rt, newWorld(t))
		for r.now.Sub(start) < 90*time.Second {
			if r.step(); r.now.Sub(r.launched) > longestWait {
				rt.Fatalf("the bystander has had no usable offer since %v", r.launched.Sub(start))
			}
		}
	})
}

func drawRivalry(rt *rapid.T, w *world) *rivalry {
	steps := func(name string, most time.Duration) time.Duration {
		return time.Duration(rapid.IntRange(0, int(most/rivalStep)).Draw(rt, name)) * rivalStep
	}
	w.frameworkOf("bystander", "bystander", "a")
	w.agent("elsewhere", "cpus:40;mem:40000")
	w.one() // so the bystander always has the larger share
	quotas := map[string]allocator.Quota{"b": quotaOf(w, "", rapid.SampledFrom([]string{"cpus:0.1;mem:32", "cpus:2;mem:2000"}).Draw(rt, "limit"))}
	if limit := rapid.SampledFrom([]string{"", "cpus:100;mem:100000", "cpus:41.5;mem:40500"}).Draw(rt, "bystander's limit"); limit != "" {
		quotas["a"] = quotaOf(w, "", limit)
	}
	w.update(allocator.QuotaChanged{Quotas: quotas})
	r := &rivalry{world: w, tactics: map[string]tactic{}, launched: start, bystander: bystander{
		Latency: steps("latency", time.Second), Refuse: time.Second + steps("refuse", 4*time.Second),
		Ports: rapid.Uint64Range(0, cluster.MaxSparePorts).Draw(rt, "ports"),
	}}
	for i := range rapid.IntRange(1, 3).Draw(rt, "frameworks") {
		f := scheduler(fmt.Sprint("hostile", i), "b")
		x := tactic{
			AnySize: rapid.Bool().Draw(rt, "any size"), Hold: steps("hold", time.Minute), Timed: rapid.Bool().Draw(rt, "timed"),
			Ports: rapid.SampledFrom([]uint64{0, 1, 250, 750}).Draw(rt, "task's ports"), Runs: steps("runs", time.Minute),
		}
		if f.Principal, r.tactics[f.ID] = "tenant", x; x.AnySize {
			f.MinAllocatable = map[string][]resource.Quantities{"b": nil}
		}
		w.update(allocator.FrameworkAdded{Framework: f})
	}
	w.agent("shared", "cpus:4;mem:4000;ports:[31001-32000]")
	ports := rapid.Uint64Range(0, 200).Draw(rt, "bystander's running ports")
	running := sum(w, parse(w, "cpus:0.01"), cluster.HighestPorts(cluster.PortsIn(w.total["shared"]), ports))
	w.used["shared"] = running
	w.update(allocator.Allocated{Framework: "bystander", Agent: "shared", Resources: running.Allocate("a")})
	r.mostPorts = (1000 - cluster.CountPorts(running)) * 3 / 4
	return r
}

func (r *rivalry) step() {
	r.now = r.now.Add(rivalStep)
	for _, p := range r.allocate() {
		r.offers = append(r.offers, lease{p, r.now})
	}
	r.tasks = slices.DeleteFunc(r.tasks, r.end)
	var open []lease
	for _, o := range r.offers {
		if !r.answer(o) {
			open = append(open, o)
		}
	}
	r.offers = open
}

// end ends a task if its time is up, and reports whether it did.
func (r *rivalry) end(task lease) bool {
	over := r.now.Sub(task.since) >= r.tactics[task.Framework].Runs
	if over {
		r.recover(task.Allocation, task.Resources, nil)
	}
	return over
}

// answer answers or rescinds an offer if the time has come, and reports whether it did.
func (r *rivalry) answer(o lease) bool {
	age, x := r.now.Sub(o.since), r.tactics[o.Framework]
	switch {
	case o.Framework == "bystander":
		if age < r.bystander.Latency {
			return false
		}
		if r.launch(o, "cpus:1;mem:100", r.bystander.Ports, r.bystander.Refuse) {
			r.launched = r.now
		}
	case age >= hoardingTimeout && hostilePorts(r.offers)+hostilePorts(r.tasks) > r.mostPorts:
		r.returnRest(o, o.Resources, 0)
	case age < x.Hold || x.Timed && !slices.ContainsFunc(r.offers, func(o lease) bool { return o.Framework == "bystander" }):
		return false
	case x.Ports == 0:
		r.returnRest(o, o.Resources, 0)
	default:
		r.launch(o, "cpus:0.01;mem:1", min(x.Ports, r.mostPorts-hostilePorts(r.tasks), cluster.CountPorts(o.Resources)), 0)
	}
	return true
}

// launch starts a task if it fits, and reports whether it did. It declines the rest of the offer.
func (r *rivalry) launch(o lease, scalars string, ports uint64, refuse time.Duration) bool {
	task := sum(r, parse(r, scalars), cluster.HighestPorts(cluster.PortsIn(o.Resources), ports))
	if !o.Resources.Contains(task) || cluster.CountPorts(task) < ports {
		r.returnRest(o, o.Resources, refuse)
		return false
	}
	r.returnRest(o, o.Resources.Minus(task), refuse)
	o.Resources, o.since = task, r.now
	r.tasks = append(r.tasks, o)
	return true
}

func (r *rivalry) returnRest(o lease, rest resource.Resources, refuse time.Duration) {
	now := r.now
	r.now = o.since
	r.giveBack(o.Allocation, rest, max(now.Sub(o.since), 1), &allocator.Filter{Refuse: refuse})
	r.now = now
}

func hostilePorts(leases []lease) (n uint64) {
	for _, l := range leases {
		if l.Framework != "bystander" {
			n += cluster.CountPorts(l.Resources)
		}
	}
	return n
}
