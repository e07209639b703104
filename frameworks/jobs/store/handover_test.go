package store

import (
	"strings"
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

func TestSchedulerThatIsTooOldIsRefused(t *testing.T) {
	t.Parallel()
	g := newListedGroup(t, 79, 2)
	g.options[1].About = func() group.About { return group.About{Version: "v0.2.0"} }
	g.run(1)
	_, _, err := g.stores[0].dial(t.Context(), "", g.options[1].Address)
	if err == nil || !strings.Contains(err.Error(), "upgrade it to v0.3.0 first") {
		t.Errorf("got %v", err)
	}
}
