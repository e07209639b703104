package daemon

import (
	"runtime"
	"testing"
	"time"
)

func TestManyStreamsAllowMoreGarbage(t *testing.T) {
	t.Setenv("GOGC", "")
	var c collector
	defer c.stop()
	for _, tt := range []struct{ streams, want int }{
		{0, frugalPercent}, {manyStreams - 1, frugalPercent}, {manyStreams, streamsPercent}, {manyStreams / 2, streamsPercent}, {0, frugalPercent},
	} {
		if c.update(load{nearLimit: true, streams: tt.streams}); c.percent != tt.want {
			t.Errorf("%d%% with %d streams, want %d%%", c.percent, tt.streams, tt.want)
		}
	}
}

// No account shows the memory of calls in progress.
func TestGrowingHeapAllowsLessGarbage(t *testing.T) {
	t.Setenv("GOGC", "")
	var c collector
	percent := func() int {
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.percent
	}
	runtime.GC()
	c.watch()
	defer c.stop()
	call := make([]byte, 2*maxGrowth)
	defer runtime.KeepAlive(call)
	for end := time.Now().Add(time.Minute); percent() != frugalPercent; runtime.GC() {
		if time.Now().After(end) {
			t.Fatalf("got %d%%, want %d%%", percent(), frugalPercent)
		}
	}
	if c.update(load{large: true}); percent() != gcPercent {
		t.Errorf("got %d%% in a large cluster, want %d%%", percent(), gcPercent)
	}
}

func TestHeapThatStaysLargeNoLongerCountsAsGrown(t *testing.T) {
	t.Parallel()
	var g growth
	began := time.Now()
	for _, tt := range []struct {
		minute, mb int
		want       bool
	}{{0, 20, false}, {1, 50, false}, {2, 100, true}, {6, 100, true}, {12, 100, false}, {13, 20, false}, {14, 100, true}} {
		if got := g.exceeded(began.Add(time.Duration(tt.minute)*time.Minute), uint64(tt.mb)<<20); got != tt.want {
			t.Errorf("%d MB after %d minutes: got %t, want %t", tt.mb, tt.minute, got, tt.want)
		}
	}
}

// What a principal makes a large master keep must not count one and a half times.
func TestBusyMasterHasAFixedAmountOfGarbage(t *testing.T) {
	t.Parallel()
	for mb, want := range map[uint64]int{50: mostPercent, 100: 255, 400: 63, 1000: gcPercent} {
		c := collector{relaxed: true, heap: mb << 20}
		if got := c.wanted(); got != want {
			t.Errorf("%d%% with a heap of %d MB, want %d%%", got, mb, want)
		}
	}
}
