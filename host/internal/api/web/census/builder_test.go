package census

import (
	"slices"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

func TestVersionsInBetweenAreSkipped(t *testing.T) {
	t.Parallel()
	type c = master.TaskChange
	var a, b, short [3]master.Task
	got := merged([]master.Change{
		c{Old: &a[0], New: &a[1]}, c{New: &short[0]}, master.AgentChange{}, c{Old: &b[0], New: &b[1]}, c{Old: &a[1], New: &a[2]},
		c{Old: &short[0], New: &short[1]}, c{Old: &short[1]}, c{Old: &b[1]}, c{List: master.Completed, New: &b[1]},
	})
	want := []master.Change{master.AgentChange{}, c{Old: &a[0], New: &a[2]}, c{Old: &b[0]}, c{List: master.Completed, New: &b[1]}}
	if !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}

func TestMissedTasksKeepTheirIdentity(t *testing.T) {
	t.Parallel()
	type c = master.TaskChange
	same, before, after := &master.Task{ID: "same"}, &master.Task{ID: "changed"}, &master.Task{ID: "changed"}
	first, second := &master.Task{ID: "reused", Launched: 1}, &master.Task{ID: "reused", Launched: 2}
	b := newBuilder(time.Now())
	b.step(time.Now(), emptyState(), []master.Change{c{New: same}, c{New: before}, c{New: first}})
	got := b.missedTasks(slices.Values([]*master.Task{same, after, second}))
	if want := []master.Change{c{Old: before, New: after}, c{New: second}, c{Old: first}}; !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
}
