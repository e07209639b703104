package store

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
)

func TestHandOverOnlyToAFitScheduler(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 71, 3)
	g.run(1, 2)
	g.setList(0, 1, 2)
	g.expect(0, 1, 2)
	for _, s := range g.stores {
		if to := s.HandOver(t.Context(), func(group.About) bool { return false }); to != "" {
			t.Fatalf("a scheduler hands over to %s, which isn't fit", to)
		}
	}
	eventually(t, "the last scheduler leads", func() bool {
		for _, s := range g.stores {
			s.HandOver(t.Context(), func(a group.About) bool { return a.API == g.options[2].API })
		}
		_, leads := g.stores[2].Leader()
		return leads
	})
	g.expect(0, 1, 2)
}
