package usage

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// cluster simulates tasks, the masters' documents, and the leader's recorder. It also tracks the true usage, for comparison.
type cluster struct {
	*testing.T

	now       time.Time
	documents document.Set
	writes    uint64
	leader    *Recorder // nil while there is no leader
	back      map[string]bool
	away      int // agents that the leader still expects
	// Each framework has one role. The cpus map is keyed by agent and then by framework.
	frameworks map[string]allocator.Framework
	cpus       map[string]map[string]int
	used       map[string]float64 // CPU-hours by role
}

func newCluster(t *testing.T, agents ...string) *cluster {
	c := &cluster{
		T: t, now: time.Date(2026, 1, 15, 9, 30, 0, 0, time.UTC), documents: document.Set{},
		frameworks: map[string]allocator.Framework{}, cpus: map[string]map[string]int{}, used: map[string]float64{},
	}
	for _, id := range agents {
		c.cpus[id] = map[string]int{}
	}
	c.elect()
	c.comeBack(agents...)
	return c
}

// elect starts a new recorder, which has all documents and no agents.
func (c *cluster) elect() {
	c.leader, c.back, c.away = NewRecorder(Options{Owner: "drf", PolicyInterval: time.Minute}), map[string]bool{}, len(c.cpus)
	c.leader.UpdateDocuments(c.all())
	c.update(allocator.AgentsExpected{Count: c.away})
	for _, f := range c.frameworks {
		c.update(allocator.FrameworkAdded{Framework: f})
	}
	c.leader.SnapshotComplete()
}

func (c *cluster) all() document.Update {
	return document.Update{Complete: true, Put: slices.Collect(maps.Values(c.documents))}
}

func (c *cluster) update(updates ...allocator.Update) { c.leader.Update(c.now, updates) }

func (c *cluster) comeBack(agents ...string) {
	for _, id := range agents {
		added := allocator.AgentAdded{Agent: allocator.Agent{ID: id}}
		var uses []allocator.Update
		for _, framework := range slices.Sorted(maps.Keys(c.cpus[id])) {
			u := c.inUse(id, framework)
			added.Uses, uses = append(added.Uses, allocator.Use{Framework: framework, Resources: u.Resources}), append(uses, u)
		}
		c.back[id] = true
		c.away--
		c.update(added, allocator.AgentsExpected{Count: c.away})
		c.update(uses...)
	}
}

func (c *cluster) inUse(agent, framework string) allocator.InUse {
	u := allocator.InUse{Framework: framework, Agent: agent}
	if n := c.cpus[agent][framework]; n > 0 {
		r, err := resource.Parse("ports:[1-9];cpus:"+resource.Scalar(n*1000).String(), "*")
		if err != nil {
			c.Fatal(err)
		}
		u.Resources = r.Allocate(c.frameworks[framework].Roles[0])
	}
	return u
}

func (c *cluster) subscribe(name, principal, role string) {
	c.frameworks[name] = allocator.Framework{ID: name, Name: name, Principal: principal, Roles: []string{role}}
	c.update(allocator.FrameworkAdded{Framework: c.frameworks[name]})
}

// run sets how many CPUs a framework's tasks have on an agent.
func (c *cluster) run(agent, framework string, cpus int) {
	if c.cpus[agent][framework] = cpus; cpus == 0 {
		delete(c.cpus[agent], framework)
	}
	if c.leader != nil && c.back[agent] {
		c.update(c.inUse(agent, framework))
	}
}

// wait lets time pass without any write.
func (c *cluster) wait(d time.Duration) {
	c.now = c.now.Add(d)
	for _, byFramework := range c.cpus {
		for framework, n := range byFramework {
			c.used[c.frameworks[framework].Roles[0]] += float64(n) * d.Hours()
		}
	}
}

// pass lets n steps of time pass. After each, the leader writes what is due.
func (c *cluster) pass(n int, step time.Duration) {
	c.Helper()
	for range n {
		c.wait(step)
		if u, ok := c.commit(c.changes()); ok {
			c.leader.UpdateDocuments(u)
		}
	}
}

func (c *cluster) changes() []document.Change {
	c.Helper()
	if c.leader == nil {
		return nil
	}
	changes, err := c.leader.Changes(c.now)
	if err != nil {
		c.Fatal(err)
	}
	return changes
}

// commit applies the changes atomically if their versions match, as the masters do.
func (c *cluster) commit(changes []document.Change) (u document.Update, ok bool) {
	c.Helper()
	for _, change := range changes {
		if err := (document.Rights{Leading: true}).Check("drf", change); err != nil {
			c.Fatal(err)
		}
		if c.documents[change.Key].Version != change.Replaces {
			return document.Update{}, false
		}
		if change.Delete {
			u.Removed = append(u.Removed, change.Key)
		} else {
			u.Put = append(u.Put, document.Document{Key: change.Key, Version: c.writes + 1, Data: change.Data})
		}
	}
	if !u.Empty() {
		c.writes++
		c.documents.Apply(u)
	}
	return u, !u.Empty()
}

func (c *cluster) usage(since time.Time, step time.Duration) allocator.Usage {
	c.Helper()
	u, err := c.leader.Usage(allocator.UsageRequest{Now: c.now, Since: since, Step: step})
	if err != nil {
		c.Fatal(err)
	}
	return u
}

// check compares the recorded CPU-hours of each role with the real ones, and returns the largest relative error.
func (c *cluster) check(tolerance float64) (worst float64) {
	c.Helper()
	recorded := map[string]float64{}
	for _, r := range c.usage(time.Time{}, 0).Records {
		recorded[r.Role] += r.Hours["cpus"]
	}
	for role, want := range c.used {
		if worst = max(worst, math.Abs(recorded[role]/want-1)); worst > cmp.Or(tolerance, 1e-9) {
			c.Fatalf("role %s: recorded %v CPU-hours, want %v", role, recorded[role], want)
		}
	}
	return worst
}

func (c *cluster) month() (totals monthTotals) {
	c.Helper()
	if err := json.Unmarshal(c.documents[document.Key{Owner: "drf", Name: document.MonthlyUsage}].Data, &totals); err != nil {
		c.Fatal(err)
	}
	return totals
}
