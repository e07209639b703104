package drf

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// The master limits what a principal has at present. So nothing that it once had may stay in memory.
func TestMemoryIsReleased(t *testing.T) { //nolint:paralleltest // it measures the heap
	manyRoles := func(id string) allocator.Framework {
		f := scheduler(id)
		for i := range 1000 {
			f.Roles = append(f.Roles, fmt.Sprintf("%s/%d", id, i))
		}
		return f
	}
	leave := func(w *world, f allocator.Framework) {
		w.update(allocator.FrameworkAdded{Framework: f})
		w.decline(w.one(), 1000*time.Hour)
		w.update(allocator.FrameworkRemoved{ID: f.ID})
	}
	for name, round := range map[string]func(w *world, id string){
		"constraints of a removed framework": func(w *world, id string) { leave(w, matching(t, id, "p", slices.Repeat([]string{".*"}, 200)...)) },
		"constraints of a role that has only tasks left": func(w *world, id string) {
			w.update(allocator.FrameworkAdded{Framework: matching(t, id, "p", slices.Repeat([]string{".*"}, 200)...)})
			p := w.one()
			w.recover(p, p.Resources.Unallocate().Minus(parse(t, "cpus:0.01;mem:1")), nil)
			w.update(allocator.FrameworkChanged{Framework: scheduler(id)})
		},
		"roles of a removed framework": func(w *world, id string) { leave(w, manyRoles(id)) },
		"roles that a framework has left": func(w *world, id string) {
			w.update(allocator.FrameworkAdded{Framework: manyRoles(id)}, allocator.FrameworkChanged{Framework: scheduler(id, id+"/0")})
		},
	} {
		w := newWorld(t)
		w.agent("x", "cpus:1;mem:100")
		round(w, "first")
		const rounds = 40
		before := heapSize()
		for i := range rounds {
			round(w, fmt.Sprint("f", i))
		}
		if each := (heapSize() - before) / rounds; each > 10<<10 {
			t.Errorf("%s: %d bytes are left for each", name, each)
		}
		runtime.KeepAlive(w)
	}
}

// An offer repeats all shared volumes. Once it has been returned, they must not stay in memory for each role that had it.
func TestReturnedVolumesAreReleased(t *testing.T) { //nolint:paralleltest // it measures the heap
	volumes, one := sharedVolumes(t, 250), sharedVolumes(t, 1)
	for name, task := range map[string]resource.Resources{"no task": {}, "a task": parse(t, "cpus:1"), "a task with a volume": one} {
		w := newWorld(t)
		w.agent("x", "cpus:100", func(a *allocator.Agent) { a.Total = sum(t, a.Total, volumes) })
		const roles = 40
		before := heapSize()
		for i := range roles {
			f := scheduler(fmt.Sprint(i), fmt.Sprintf("eng/%d/a/b", i))
			f.Capabilities.SharedResources = true
			w.update(allocator.FrameworkAdded{Framework: f})
			p := w.one()
			w.recover(p, p.Resources.Minus(task), nil)
			f.Active = false
			w.update(allocator.FrameworkChanged{Framework: f})
		}
		if each := (heapSize() - before) / roles; each > 10<<10 {
			t.Errorf("%s: %d bytes are left for each role", name, each)
		}
		runtime.KeepAlive(w)
	}
}

// sharedVolumes returns n shared volumes of the role eng.
func sharedVolumes(t *testing.T, n int) resource.Resources {
	t.Helper()
	var all []resource.Resource
	for i := range n {
		all = append(all, resource.Resource{
			Name: "disk", Scalar: 1, Shared: true, Reservations: []resource.Reservation{{Type: resource.Dynamic, Role: "eng"}},
			Disk: &resource.Disk{Persistence: &resource.Persistence{ID: fmt.Sprint(i)}, Volume: &resource.Volume{ContainerPath: "v"}},
		})
	}
	volumes, err := resource.New(all...)
	if err != nil {
		t.Fatal(err)
	}
	return volumes
}

func heapSize() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// A tenant can fill one agent after another. Once it releases an agent's resources, the allocator must free that memory.
func TestAgentsKeepNothing(t *testing.T) { //nolint:paralleltest // it measures the heap
	const agents, roles = 8, 500
	many := scheduler("many")
	for i := range roles {
		many.Roles = append(many.Roles, fmt.Sprint("eng/", i))
	}
	tiny := parse(t, "mem:1")
	for name, round := range map[string]func(w *world, agent string){
		"declined volumes that were destroyed": func(w *world, agent string) {
			before := w.a.cluster.Agents[agent].Agent
			with := before
			with.Total = sum(t, with.Total, sharedVolumes(t, 500))
			w.update(allocator.AgentChanged{Agent: with})
			w.refuses("f", agent, with.Total, time.Second)
			w.update(allocator.AgentChanged{Agent: before})
			w.now = w.now.Add(time.Second)
			w.a.cluster.Expire(w.now)
		},
		"tasks in many roles": func(w *world, agent string) {
			for _, role := range many.Roles {
				w.update(allocator.Allocated{Framework: many.ID, Agent: agent, Resources: tiny.Allocate(role)})
			}
			for _, role := range many.Roles[1:] {
				w.update(allocator.Recovered{Framework: many.ID, Agent: agent, Resources: tiny.Allocate(role)})
			}
		},
	} {
		w := newWorld(t)
		w.tenant("f")
		w.update(allocator.FrameworkAdded{Framework: many})
		for i := range agents + 1 {
			w.agent(fmt.Sprint(i), largeAgent)
		}
		round(w, fmt.Sprint(agents))
		before := heapSize()
		for i := range agents {
			round(w, fmt.Sprint(i))
		}
		if each := (heapSize() - before) / agents; each > 10<<10 {
			t.Errorf("%s: %d bytes are left for each agent", name, each)
		}
		runtime.KeepAlive(w)
	}
}
