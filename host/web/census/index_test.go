package census

import (
	"testing"
	"time"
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
