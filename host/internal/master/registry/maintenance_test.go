package registry_test

import (
	"maps"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

func anyScheduleChange(t *rapid.T) (c registry.ChangeSchedule) {
	for _, name := range rapid.SliceOfDistinct(rapid.StringMatching("[a-e]"), rapid.ID).Draw(t, "machines") {
		m := registry.Machine{Hostname: name, Window: registry.Window{Start: rapid.Int64().Draw(t, "start")}}
		if rapid.Bool().Draw(t, "drop") {
			c.Drop = append(c.Drop, m.Key())
		} else {
			c.Put = append(c.Put, m)
		}
	}
	return c
}

// A change in pages takes effect as a whole or not at all, even if pages are repeated, or the state is restored from a snapshot in between.
func TestScheduleInPages(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		s, want := registry.NewState(), registry.NewState()
		for range 20 {
			c := anyScheduleChange(t)
			pages := c.Pages(rapid.IntRange(1, 3).Draw(t, "page size"))
			committed := rapid.IntRange(1, len(pages)).Draw(t, "committed")
			for _, page := range pages[:committed] {
				for range rapid.IntRange(1, 2).Draw(t, "times") {
					s = applyAndRestore(t, s, page)
				}
			}
			if committed == len(pages) {
				if want = applyAndRestore(t, want, c); !reflect.DeepEqual(s, want) {
					t.Fatalf("after all pages, got %+v, want %+v", s, want)
				}
			} else if !maps.Equal(s.Machines, want.Machines) {
				t.Fatalf("after %d of %d pages, got %v, want %v", committed, len(pages), s.Machines, want.Machines)
			}
		}
	})
}

// applyAndRestore applies an operation, takes a snapshot, and returns the restored state.
func applyAndRestore(t *rapid.T, s *registry.State, op registry.Op) *registry.State {
	if err := s.Apply(op); err != nil {
		t.Fatal(err)
	}
	data, err := registry.Snapshot{State: s.Clone()}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	back, err := registry.DecodeSnapshot(data)
	if err != nil || !reflect.DeepEqual(back.State, s) {
		t.Fatalf("%+v was decoded as %+v, %v", s, back.State, err)
	}
	return back.State
}
