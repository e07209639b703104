package drf

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Benchmarks use clusters with this many agents, 100 frameworks and 20 roles.
var benchAgents = []int{1_000, 10_000, 50_000}

func benchCluster(b *testing.B, agents int) []allocator.Update {
	b.Helper()
	var us []allocator.Update
	for i := range 100 {
		us = append(us, allocator.FrameworkAdded{Framework: scheduler(fmt.Sprintf("f%03d", i), fmt.Sprintf("role%02d", i%20))})
	}
	for i := range agents {
		total := parse(b, "cpus:24;mem:4096;disk:4096;ports:[31000-32000]")
		us = append(us, allocator.AgentAdded{Agent: allocator.Agent{
			ID: fmt.Sprintf("agent-%06d", i), Hostname: "h", Total: total, Active: true,
			Capabilities: allocator.AgentCapabilities{MultiRole: true, HierarchicalRole: true, ReservationRefinement: true},
		}})
	}
	return us
}

// drain allocates everything there is, and accepts every proposal.
func drain(b *testing.B, a *Allocator, now time.Time) []allocator.Allocation {
	b.Helper()
	var all []allocator.Allocation
	var answers []allocator.Answer
	for {
		proposed, _, err := a.Allocate(context.Background(), allocator.AllocateRequest{Now: now, Max: 1000})
		if err != nil {
			b.Fatal(err)
		}
		answers = answers[:0]
		for _, p := range proposed {
			answers = append(answers, allocator.Answer{ID: p.ID, OfferID: "o"})
		}
		if err := a.Answer(allocator.AnswerRequest{Now: now, Answers: answers}); err != nil {
			b.Fatal(err)
		}
		all = append(all, proposed...)
		if len(proposed) < 1000 {
			return all
		}
	}
}

func benchAllocator(b *testing.B) *Allocator {
	b.Helper()
	c := DefaultConfig()
	c.Seed = 1
	a, err := NewAllocator(c)
	if err != nil {
		b.Fatal(err)
	}
	return a
}

// BenchmarkFirstAllocation measures the time from a snapshot of an unused cluster until everything is
// allocated.
func BenchmarkFirstAllocation(b *testing.B) {
	for _, agents := range benchAgents {
		b.Run(fmt.Sprint(agents), func(b *testing.B) {
			us := benchCluster(b, agents)
			b.ReportAllocs()
			for b.Loop() {
				a := benchAllocator(b)
				if err := a.Update(allocator.UpdateRequest{Now: start, Updates: us}); err != nil {
					b.Fatal(err)
				}
				if got := len(drain(b, a, start)); got != agents {
					b.Fatalf("got %d allocations, want %d", got, agents)
				}
			}
		})
	}
}

// BenchmarkCycle measures a cycle after a task has ended on 1% of the agents. Its resources are recovered
// and allocated again.
func BenchmarkCycle(b *testing.B) {
	for _, agents := range benchAgents {
		b.Run(fmt.Sprint(agents), func(b *testing.B) {
			a := benchAllocator(b)
			if err := a.Update(allocator.UpdateRequest{Now: start, Updates: benchCluster(b, agents)}); err != nil {
				b.Fatal(err)
			}
			now := start
			offers := drain(b, a, now)
			task := parse(b, "cpus:1;mem:128;ports:[31000-31001]")
			b.ReportAllocs()
			for b.Loop() {
				updates := make([]allocator.Update, 0, agents/100)
				for i := range agents / 100 {
					p := offers[i*100]
					updates = append(updates, allocator.Recovered{Framework: p.Framework, Agent: p.Agent, Resources: task.Allocate(p.Role)})
				}
				now = now.Add(time.Second)
				if err := a.Update(allocator.UpdateRequest{Now: now, Updates: updates}); err != nil {
					b.Fatal(err)
				}
				again := drain(b, a, now)
				if len(again) != agents/100 {
					b.Fatalf("got %d allocations, want %d", len(again), agents/100)
				}
				restore(b, a, now, offers, again, task)
			}
		})
	}
}

// restore returns the allocations to the previous frameworks, so that all cycles are alike.
func restore(b *testing.B, a *Allocator, now time.Time, offers, again []allocator.Allocation, task resource.Resources) {
	b.Helper()
	b.StopTimer()
	defer b.StartTimer()
	owner := make(map[string]allocator.Allocation)
	for i := range len(again) {
		owner[offers[i*100].Agent] = offers[i*100]
	}
	for _, p := range again {
		p0 := owner[p.Agent]
		err := a.Update(allocator.UpdateRequest{Now: now, Updates: []allocator.Update{
			allocator.Recovered{Framework: p.Framework, Agent: p.Agent, Resources: p.Resources.Allocate(p.Role)},
			allocator.Allocated{Framework: p0.Framework, Agent: p.Agent, Resources: task.Allocate(p0.Role)},
		}})
		if err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkAllFiltered measures a cycle over all agents when every framework has declined each of them.
func BenchmarkAllFiltered(b *testing.B) {
	const agents = 1_000
	b.Run("no quotas", func(b *testing.B) { benchFiltered(b, benchCluster(b, agents)) })
	b.Run("limits", func(b *testing.B) { benchFiltered(b, withLimits(b, benchCluster(b, agents))) })
}

// withLimits gives each role its own principal and a high limit, and each agent a task. So all offers lack the spare ports.
func withLimits(b *testing.B, updates []allocator.Update) []allocator.Update {
	b.Helper()
	quotas := map[string]allocator.Quota{}
	for i, u := range updates {
		switch u := u.(type) {
		case allocator.FrameworkAdded:
			role := u.Framework.Roles[0]
			u.Framework.Principal, quotas[role] = role, quotaOf(b, "", "cpus:100000;mem:10000000")
			updates[i] = u
		case allocator.AgentAdded:
			u.Uses = []allocator.Use{{Framework: "f000", Resources: parse(b, "cpus:1;mem:128").Allocate("role00")}}
			updates[i] = u
		}
	}
	return append(updates, allocator.QuotaChanged{Quotas: quotas})
}

func benchFiltered(b *testing.B, cluster []allocator.Update) {
	b.Helper()
	const frameworks = 50
	a := benchAllocator(b)
	if err := a.Update(allocator.UpdateRequest{Now: start, Updates: cluster}); err != nil {
		b.Fatal(err)
	}
	now := start
	for range frameworks * 2 {
		for _, p := range drain(b, a, now) {
			err := a.Update(allocator.UpdateRequest{Now: now, Updates: []allocator.Update{allocator.Recovered{
				Framework: p.Framework, Agent: p.Agent, Resources: p.Resources.Allocate(p.Role), Filter: &allocator.Filter{Refuse: 24 * time.Hour},
			}}})
			if err != nil {
				b.Fatal(err)
			}
		}
		now = now.Add(time.Second)
	}
	if rest := drain(b, a, now); len(rest) > 0 {
		b.Fatalf("got %d allocations, want none: everything is filtered", len(rest))
	}
	b.ReportAllocs()
	for b.Loop() {
		a.cluster.MarkAll()
		for _, e := range a.cluster.Efforts {
			e.Spent = 0 // otherwise, the allocator would soon stop asking
		}
		if rest := drain(b, a, now); len(rest) > 0 {
			b.Fatalf("got %d allocations, want none: everything is filtered", len(rest))
		}
	}
}

// BenchmarkManyRoles measures how long a framework with 1,000 roles takes the allocator when it drops them all, after
// it has declined every agent, and adds them again.
func BenchmarkManyRoles(b *testing.B) {
	const agents = 10_000
	a := benchAllocator(b)
	if err := a.Update(allocator.UpdateRequest{Now: start, Updates: benchCluster(b, agents)}); err != nil {
		b.Fatal(err)
	}
	many, few := scheduler("many"), scheduler("many", "one")
	for i := range 1000 {
		many.Roles = append(many.Roles, fmt.Sprintf("many%03d", i))
	}
	for b.Loop() {
		if err := a.Update(allocator.UpdateRequest{Now: start, Updates: []allocator.Update{allocator.FrameworkChanged{Framework: many}}}); err != nil {
			b.Fatal(err)
		}
		for i, ag := range a.cluster.AgentList {
			a.cluster.Slots.Pass(ag, a.cluster.Frameworks["many"].Clients[i%1000])
		}
		began := time.Now()
		if err := a.Update(allocator.UpdateRequest{Now: start, Updates: []allocator.Update{allocator.FrameworkChanged{Framework: few}}}); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(time.Since(began).Microseconds())/1000, "ms/drop")
		if _, _, err := a.Allocate(context.Background(), allocator.AllocateRequest{Now: start, Max: 1}); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkChoosyRoles measures a cycle with a framework that wants offers in 1,000 roles, but more than any agent has.
func BenchmarkChoosyRoles(b *testing.B) {
	const agents = 1000
	a := benchAllocator(b)
	if err := a.Update(allocator.UpdateRequest{Now: start, Updates: append(benchCluster(b, agents)[100:], allocator.FrameworkAdded{Framework: choosy(b, 1000)})}); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if err := a.Update(allocator.UpdateRequest{Now: start, Updates: []allocator.Update{allocator.Revived{Framework: "choosy"}}}); err != nil {
			b.Fatal(err)
		}
		if got := drain(b, a, start); len(got) > 0 {
			b.Fatalf("got %d allocations", len(got))
		}
	}
}
