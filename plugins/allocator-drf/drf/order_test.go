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
	"pgregory.net/rapid"
)

// ledger is a simple model of the tree. It records every use, and computes shares and the order from
// scratch each time.
type ledger struct {
	total   resource.Quantities
	weights map[string]float64
	uses    map[string]resource.Quantities // by "role framework"
	counts  map[string]int                 // number of allocations, by path of the node
	active  []string                       // "role framework"
}

// sortKey is what siblings are sorted by.
type sortKey struct {
	share float64
	count int
	name  string
}

// path returns the nodes from the root to a framework in a role, for example a, a/b, a/b/., a/b/./f.
func path(client string) []string {
	role, framework, _ := strings.Cut(client, " ")
	var nodes []string
	for i, c := range role {
		if c == '/' {
			nodes = append(nodes, role[:i])
		}
	}
	return append(nodes, role, role+"/.", role+"/./"+framework)
}

func (l *ledger) key(node string) sortKey {
	var alloc resource.Quantities
	for client, q := range l.uses {
		if slices.Contains(path(client), node) {
			alloc, _ = alloc.Add(q)
		}
	}
	share := 0.0
	for name, amount := range alloc.All() {
		if total := l.total.Get(name); total > 0 {
			share = max(share, float64(amount)/float64(total))
		}
	}
	weight := 1.0
	if w, found := l.weights[node]; found {
		weight = w
	}
	return sortKey{share: share / weight, count: l.counts[node], name: node[strings.LastIndexByte(node, '/')+1:]}
}

// order returns the active clients in the order in which they get offers.
func (l *ledger) order() []string {
	keys := map[string]sortKey{}
	key := func(node string) sortKey {
		k, found := keys[node]
		if !found {
			k = l.key(node)
			keys[node] = k
		}
		return k
	}
	clients := slices.Clone(l.active)
	slices.SortFunc(clients, func(x, y string) int {
		px, py := path(x), path(y)
		for i := range min(len(px), len(py)) {
			if px[i] == py[i] {
				continue
			}
			kx, ky := key(px[i]), key(py[i])
			switch {
			case kx.share != ky.share:
				return map[bool]int{true: -1, false: 1}[kx.share < ky.share]
			case kx.count != ky.count:
				return kx.count - ky.count
			default:
				return strings.Compare(kx.name, ky.name)
			}
		}
		return 0
	})
	return clients
}

func (l *ledger) charge(client string, q resource.Quantities) {
	l.uses[client], _ = l.uses[client].Add(q)
	for _, node := range path(client) {
		l.counts[node]++
	}
}

// After each of a series of random events, the tree must have the same order as the model.
func TestOrderMatchesModel(t *testing.T) {
	t.Parallel()
	roles := []string{"a", "a/x", "a/x/deep", "a/y", "b", "c/z"}
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t)
		l := &ledger{weights: map[string]float64{}, uses: map[string]resource.Quantities{}, counts: map[string]int{}}
		const total = "cpus:1000;mem:3000;disk:500"
		w.agent("pool", total, func(a *allocator.Agent) { a.Active = false })
		l.total = parse(t, total).Scalars()
		for i, role := range roles {
			for k := range 2 {
				id := fmt.Sprintf("f%d", i*2+k)
				w.framework(id, role)
				l.active = append(l.active, role+" "+id)
			}
		}
		all := slices.Clone(l.active)
		for step := range rapid.IntRange(1, 40).Draw(rt, "steps") {
			client := rapid.SampledFrom(all).Draw(rt, "client")
			role, id, _ := strings.Cut(client, " ")
			switch rapid.IntRange(0, 5).Draw(rt, "event") {
			case 0, 1:
				r := parse(t, fmt.Sprintf("cpus:%d;mem:%d;disk:%d", rapid.IntRange(0, 9).Draw(rt, "cpus"),
					rapid.IntRange(0, 20).Draw(rt, "mem"), rapid.IntRange(0, 5).Draw(rt, "disk")))
				if r.IsEmpty() {
					continue
				}
				w.update(allocator.Allocated{Framework: id, Agent: "pool", Resources: r.Allocate(role)})
				l.charge(client, r.Scalars())
			case 2:
				have := l.uses[client]
				if have.IsEmpty() {
					continue
				}
				w.update(allocator.Recovered{Framework: id, Agent: "pool", Resources: parse(t, strings.ReplaceAll(have.String(), " ", "")).Allocate(role)})
				delete(l.uses, client)
			case 3:
				weights := map[string]float64{rapid.SampledFrom(roles).Draw(rt, "role"): rapid.SampledFrom([]float64{0.5, 2, 3}).Draw(rt, "weight")}
				w.update(allocator.WeightsChanged{Weights: weights})
				l.weights = weights
			case 4:
				f := scheduler(id, role)
				i := slices.Index(l.active, client)
				if f.Active = i < 0; f.Active {
					l.active = append(l.active, client)
				} else {
					l.active = slices.Delete(l.active, i, i+1)
				}
				w.update(allocator.FrameworkChanged{Framework: f})
			case 5:
				more := fmt.Sprintf("cpus:%d", rapid.IntRange(1, 500).Draw(rt, "more"))
				w.agent(fmt.Sprintf("extra%d", step), more, func(a *allocator.Agent) { a.Active = false })
				l.total, _ = l.total.Add(parse(t, more).Scalars())
			}
			check(rt, w.a, l)
		}
	})
}

func check(t *rapid.T, a *Allocator, l *ledger) {
	t.Helper()
	a.cluster.Tree.Freshen()
	var got []string
	a.cluster.Tree.Root.Each(func(c *cluster.Client) bool {
		got = append(got, c.Role+" "+c.Framework.ID)
		return true
	})
	if want := l.order(); !slices.Equal(got, want) {
		t.Fatalf("got  %v\nwant %v", got, want)
	}
}

// After any series of agents, frameworks, offers, declines, refusals and removals, the accounting is
// correct. The world checks that nothing is offered twice. At the end, nothing may be left of what was
// removed.
func TestAccounting(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		w := newWorld(t, func(c *Config) { c.Seed = rapid.Uint64Range(1, 5).Draw(rt, "seed") })
		var offers []allocator.Allocation
		frameworks, agents := map[string]bool{}, map[string]bool{}
		if rapid.Bool().Draw(rt, "limit") {
			w.quota("a", "", "cpus:2")
		}
		describe := func(id string) allocator.Framework {
			f := scheduler(id, rapid.SampledFrom([][]string{{"a"}, {"a/b", "b"}, {"*"}}).Draw(rt, "roles")...)
			f.Principal = id
			return f
		}
		for range rapid.IntRange(1, 60).Draw(rt, "steps") {
			id := fmt.Sprint(rapid.IntRange(0, 3).Draw(rt, "id"))
			switch rapid.IntRange(0, 6).Draw(rt, "event") {
			case 0:
				if agents[id] {
					w.update(allocator.AgentRemoved{ID: id})
					offers = slices.DeleteFunc(offers, func(p allocator.Allocation) bool { return p.Agent == id })
					delete(w.used, id)
				} else {
					w.agent(id, rapid.SampledFrom([]string{"cpus:1;mem:64", "cpus:4;mem:64;ports:[1-900]", "cpus(a):1;mem(a):50;cpus(b):3;mem:40"}).Draw(rt, "total"))
				}
				agents[id] = !agents[id]
			case 1:
				if frameworks[id] {
					w.update(allocator.FrameworkRemoved{ID: id})
					offers = slices.DeleteFunc(offers, func(p allocator.Allocation) bool {
						if p.Framework == id {
							w.recover(p, p.Resources, nil)
						}
						return p.Framework == id
					})
				} else {
					w.update(allocator.FrameworkAdded{Framework: describe(id)})
				}
				frameworks[id] = !frameworks[id]
			case 2:
				if len(offers) > 0 {
					i := rapid.IntRange(0, len(offers)-1).Draw(rt, "offer")
					w.decline(offers[i], time.Duration(rapid.IntRange(0, 9).Draw(rt, "refuse"))*time.Second)
					offers = slices.Delete(offers, i, i+1)
				}
			case 3:
				var meanwhile []allocator.Update
				if frameworks[id] {
					meanwhile = append(meanwhile, allocator.FrameworkChanged{Framework: describe(id)})
				}
				w.refuseAll(meanwhile...)
				offers = append(offers, w.allocate()...)
			default:
				offers = append(offers, w.tick()...)
			}
		}
		for id, there := range frameworks {
			if there {
				w.update(allocator.FrameworkRemoved{ID: id})
			}
		}
		for _, p := range offers {
			w.recover(p, p.Resources, nil)
		}
		if st := w.a.cluster; len(st.Frameworks) > 0 || len(st.Tree.Roles) > 0 || len(st.Tree.Root.Kids) > 0 || len(st.Proposed) > 0 {
			rt.Fatalf("got %d frameworks, %d roles and %d proposals after removing everything",
				len(st.Frameworks), len(st.Tree.Roles), len(st.Proposed))
		}
		for _, ag := range w.a.cluster.AgentList {
			if len(ag.Uses) > 0 || !ag.Used.IsEmpty() || !ag.Available().Equal(ag.Total) {
				rt.Fatalf("agent %s after recovering everything: %s is in use, %s is free", ag.ID, ag.Used, ag.Available())
			}
		}
	})
}

// The same calls with the same seed give the same results.
func TestDeterministic(t *testing.T) {
	t.Parallel()
	run := func(seed uint64) string {
		w := newWorld(t, func(c *Config) { c.Seed = seed })
		w.update(allocator.QuotaChanged{Quotas: map[string]allocator.Quota{
			"a": quotaOf(t, "cpus:3;mem:9", "cpus:8"), "b": quotaOf(t, "", "mem:700"), "c": quotaOf(t, "cpus:1", ""),
		}})
		for i := range 12 {
			w.framework(fmt.Sprint("f", i), []string{"a", "b", "b/x", "c", "d"}[i%5], "e")
		}
		var log strings.Builder
		for i := range 20 {
			w.agent(fmt.Sprint("x", i), "cpus:2;mem:100;cpus(b):1;ports:[1-5]")
			for k, p := range w.tick() {
				fmt.Fprintln(&log, p)
				if k%2 == 0 {
					w.decline(p, time.Duration(i)*time.Second)
				}
			}
			e, err := w.a.Explain(allocator.ExplainRequest{Now: w.now, Framework: "f3"})
			fmt.Fprintln(&log, e, err)
		}
		return log.String()
	}
	first := run(1)
	if first != run(1) {
		t.Error("the same seed gives different results")
	}
	if first == run(2) {
		t.Error("another seed gives the same results")
	}
}
