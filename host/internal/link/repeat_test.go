package link

import "testing"

// A framework makes its agents repeat all updates whenever it subscribes. That must not fill their queues.
func TestRepeatsWaitOnlyOnce(t *testing.T) {
	t.Parallel()
	q := queue[int]{wake: func() {}}
	for round := range 2 {
		for n := range maxQueued + 1 {
			if !q.pushOnce(round, "update") {
				t.Fatalf("the queue is full after %d repeats", n)
			}
		}
		if got, err := q.pop(); got != round || err != nil || len(q.items) > 0 {
			t.Fatalf("round %d: got %d and %v, and %d more are waiting", round, got, err, len(q.items))
		}
	}
}
