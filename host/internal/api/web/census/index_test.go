package census

import (
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/feed"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/master"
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
	from, x := &feed.Feed[master.State, master.Change]{}, NewIndex(auth.NewControl(nil))
	from.Publish(emptyState(), nil)
	go x.Run(t.Context(), from)
	for x.Latest() == nil {
		<-x.Next()
	}
	s, err := x.Sight(t.Context(), auth.Principal{Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	tasks := func() (active int) {
		<-x.Next()
		if err := s.Read(t.Context(), func() { active = s.Tasks.Active }); err != nil {
			t.Fatal(err)
		}
		return active
	}
	f := &master.Framework{ID: "f"}
	from.Publish(emptyState(), []master.Change{master.FrameworkChange{New: f}, master.TaskChange{New: &master.Task{ID: "t", Framework: f.ID}}})
	for tasks() != 1 { //nolint:revive // tasks waits
	}
	// No change removes the task, but it isn't in the state. The Index may take the changes before it's held up, so try more than once.
	huge := master.FrameworkChange{Old: &master.Framework{ID: "g", Encoded: make([]byte, feed.MaxBehind)}}
	for range 30 {
		x.mu.Lock() // holds up the Index
		time.Sleep(2 * interval)
		witness, _, _ := from.Subscribe(t.Context())
		from.Publish(emptyState(), []master.Change{huge})
		<-witness.Context().Done()
		x.mu.Unlock()
		for range 3 {
			if tasks() == 0 {
				return
			}
		}
	}
	t.Error("the task is still listed")
}
