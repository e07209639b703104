package core

import (
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// The plan and the receipt announce a gap exactly if the update then has one.
func TestGapsAreAnnounced(t *testing.T) {
	for name, c := range map[string]struct {
		count      int
		task, more string
		gap        bool
	}{
		"the defaults":           {count: 1},
		"a shared volume":        {count: 1, task: sharedLocalVolume},
		"another instance stays": {count: 2, more: "update { max_surge = 0; max_unavailable = 1 }"},
		"no surge":               {count: 1, more: "update { max_surge = 0; max_unavailable = 1 }", gap: true},
		"all at once":            {count: 2, more: "update { max_unavailable = 2 }", gap: true},
		"a kept port":            {count: 1, task: `port "a" { prefer = 31000; keep = true } health {}`, gap: true},
		"a volume of its own":    {count: 1, task: `volume "d" { name = "d" }`, gap: true},
		"no room":                {count: 1, task: sharedLocalVolume + "mem = 60000;", gap: true},
		"at most one":            {count: 1, more: "at_most_one = true;", gap: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := guarded(t)
			w.db(c.count, "v1", c.task, c.more)
			same, err := w.Submit(w.parse(service("db", c.count, "v1", c.task, c.more)))
			if w.must(err); len(same.Gaps) > 0 {
				t.Errorf("nothing changes, but the gaps are %q", same.Gaps)
			}
			happened := false
			w.always = func() { happened = happened || !slices.ContainsFunc(w.state.Instances("db"), (*job.Instance).Serving) }
			next := service("db", c.count, "v2", c.task, c.more)
			plan := w.planOf(next)
			r, err := w.Submit(w.parse(next))
			w.done(r, err)
			w.pass(40)
			back, err := w.Rollback("db", job.Rollback{})
			w.must(err)
			got := []bool{happened, r.Gaps["db"] != "", slices.Contains(plan.Notes, r.Gaps["db"]), back.Gaps["db"] != ""}
			if slices.Contains(got, !c.gap) {
				t.Errorf("the gap in the update, its receipt, its plan and its rollback: %v, want %v", got, c.gap)
			}
		})
	}
}
