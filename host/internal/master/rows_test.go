package master

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// A snapshot keeps the contents from the time it was taken, even after its slots are reused.
func TestRowsSnapshotsNeverChange(t *testing.T) {
	t.Parallel()
	const keys = 2 * fanout * fanout * fanout
	random, r, model := rand.New(rand.NewPCG(1, 0)), newRows[int](), map[string]*int{}
	snapshots := map[*rows[int]]map[string]*int{}
	for i := range 5 * keys {
		key := fmt.Sprint(random.IntN(keys))
		want, old := model[key], r.get(key)
		if random.IntN(4) == 0 {
			delete(model, key)
			r.delete(key)
		} else {
			model[key] = &i
			r.set(key, &i)
		}
		if old != want {
			t.Fatalf("step %d: key %s has the wrong object", i, key)
		}
		if i%3000 < 3 {
			snapshots[r.view()] = maps.Clone(model)
		}
	}
	for s, then := range snapshots {
		var want []*int
		for _, key := range slices.Sorted(maps.Keys(then)) {
			if want = append(want, then[key]); s.get(key) != then[key] {
				t.Fatalf("key %s has changed in a snapshot", key)
			}
		}
		if !slices.Equal(slices.Collect(s.below("")), want) || s.len() != len(want) || s.get("none") != nil {
			t.Fatalf("a snapshot of %d objects has changed", len(want))
		}
	}
}
