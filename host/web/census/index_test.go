package census

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/access"
	"github.com/mezzo-cluster/mezzo/host/api/feed"
	"github.com/mezzo-cluster/mezzo/host/master"
)

func TestIndexRestsWhileAgentsReturn(t *testing.T) {
	t.Parallel()
	r := restAfter(time.Millisecond, 20_000)
	for _, one := range []struct {
		seconds  time.Duration
		expected int
		over     bool
	}{{1, 20_000, false}, {15, 8000, false}, {25, 3, false}, {26, 3, true}} {
		if got := r.over(one.seconds*time.Second, one.expected); got != one.over {
			t.Errorf("after %d s, with %d agents missing: over = %t", one.seconds, one.expected, got)
		}
	}
}

// One tenant can cause more changes than the feed keeps for the Index. That must not end the pages of others.
func TestDroppedIndexCatchesUp(t *testing.T) {
	t.Parallel()
	from, x := &feed.Feed[master.State, master.Change]{}, NewIndex(access.NewControl(nil))
	from.Publish(emptyState(), nil)
	go x.Run(t.Context(), from)
	for x.Latest() == nil {
		<-x.Next()
	}
	s, err := x.Sight(t.Context(), access.Principal{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	awaitTasks := func(want int) {
		for active := -1; active != want; <-x.Next() {
			if err := s.Read(t.Context(), func() { active = s.Tasks.Active }); err != nil {
				t.Fatalf("while waiting for %d tasks: %v", want, err)
			}
		}
	}
	f := &master.Framework{ID: "f"}
	from.Publish(emptyState(), []master.Change{master.FrameworkChange{New: f}, master.TaskChange{New: &master.Task{ID: "t", Framework: f.ID}}})
	awaitTasks(1)

	x.mu.Lock() // holds up the Index
	time.Sleep(2 * interval)
	witness, _, _ := from.Subscribe(t.Context())
	from.Publish(emptyState(), []master.Change{master.FrameworkChange{Old: &master.Framework{ID: "g", Encoded: make([]byte, feed.MaxBehind)}}})
	<-witness.Context().Done()
	time.Sleep(interval)
	x.mu.Unlock()
	awaitTasks(0) // no change says so, but the task isn't in the state
}
