package drf

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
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
		"roles of a removed framework":       func(w *world, id string) { leave(w, manyRoles(id)) },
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

func heapSize() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
