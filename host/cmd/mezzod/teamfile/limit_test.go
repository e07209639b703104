package teamfile

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/internal/cluster/team"
)

func TestLimitsOfTeams(t *testing.T) {
	t.Parallel()
	const both, cpus = `["cpus", "mem"]`, `["cpus"]`
	c := newCluster()
	old := team.New("old")
	old.Limits = nil
	c.Teams.Teams["old"] = old
	for _, step := range []struct{ name, keys, stored, elsewhere string }{
		{"default", ``, both, both},
		{"new", ``, both, both},
		{"new", `gpus = true`, both, both},
		{"new", `limits = []`, `[]`, `[]`},
		{"new", ``, `[]`, `[]`},
		{"strict", `limits = ["cpus"]`, cpus, cpus},
		{"old", ``, ``, cpus},
		{"old", `limits = ["cpus", "mem"]`, both, both},
	} {
		apply(t, c, `team "`+step.name+`" { `+step.keys+` }`)
		exported, other := string(Format(*c)), &Cluster{Quotas: map[string]Quota{}}
		if p := apply(t, c, exported); len(p.Changes) > 0 {
			t.Errorf("got %v for:\n%s", p.Changes, exported)
		}
		apply(t, other, exported)
		stored, elsewhere := literal(c.Teams.Teams[step.name].Limits), literal(other.Teams.Teams[step.name].Limits)
		if stored != step.stored || elsewhere != step.elsewhere {
			t.Errorf("%+v: got %s, and %s in another cluster", step, stored, elsewhere)
		}
	}
}

func TestLimitsOfPeopleAndBudgets(t *testing.T) {
	t.Parallel()
	c := newCluster()
	apply(t, c, `team "a" {;max_priority = 0;person_limit = { gpus = 0.5 };budget = { cpus = 1000, gpus = 0 };}`)
	if got := c.Teams.Teams["a"]; got.MaxPriority == nil || got.PersonLimit["gpus"] != 0.5 || len(got.Budget) != 2 {
		t.Errorf("got %+v", got)
	}
	if p := apply(t, c, string(Format(*c))); len(p.Changes) > 0 {
		t.Errorf("the exported file changes %v", p.Changes)
	}
	if p := apply(t, c, `team "a" {}`); len(p.Changes) != 1 || len(p.Changes[0].Keys) != 3 {
		t.Errorf("removing the keys changes %v", p.Changes)
	}
}
