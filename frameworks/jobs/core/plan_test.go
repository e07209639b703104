package core

import (
	"fmt"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
)

// A plan has its own compiled expressions, on top of the core's.
func TestPlansKeepFewPatterns(t *testing.T) { //nolint:paralleltest // it measures the heap
	const jobs = 60
	var text strings.Builder
	for n := range jobs {
		fmt.Fprintf(&text, `job "%d" { task { command = "x" }; constraint "a" { like = "%[1]d%s" } }`, n, strings.Repeat(`\\pL`, 14))
	}
	w := newWorld(t)
	s := w.parse(text.String())
	before, most := liveHeap(), 0
	_, err := w.Planner()(w.state, s, func() error {
		most = max(most, liveHeap()-before)
		return nil
	})
	if w.must(err); most > fleet.MaxPlanned {
		t.Errorf("the plan took %d bytes", most)
	}
}

// The jobs of a submission share the limit.
func TestPlansListOnlySoManyChanges(t *testing.T) {
	t.Parallel()
	jobs := func(arg string) (text string) {
		for n, args := range []int{2500, 2499, 3, 2, 0} {
			text += fmt.Sprintf(`job "%d" { count = 0; task { args = ["x"%s] } }`, n, strings.Repeat(`, "`+arg+`"`, args))
		}
		return text
	}
	w := newWorld(t)
	w.submit("%s", jobs("old"))
	plans, err := w.Planner()(w.state, w.parse(jobs("new")), func() error { return nil })
	w.must(err)
	w.equal([]int{len(plans[0].Changes), len(plans[1].Changes), len(plans[2].Changes)}, "[2500 2499 2]")
	w.equal(
		[][]string{plans[2].Changes, plans[3].Changes, plans[4].Changes},
		`[[task.args[1]: "old" -> "new" (changes not shown: 2)] [(changes not shown: 2)] []]`,
	)
}
