package memsize

import (
	"context"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"testing"
	"time"
)

func TestGarbagePercent(t *testing.T) {
	const mib, none = 1 << 20, math.MaxInt64 >> 20
	for _, c := range []struct {
		name                  string
		live, inFlight, limit int64
		pacing                Pacing
		want                  int64
	}{
		{"before anything is live", 0, 0, none, Generous, 100},
		{"idle", 3, 0, none, Generous, 100},
		{"small", 50, 0, none, Generous, 400},
		{"medium", 100, 0, none, Generous, 300},
		{"large", 1000, 0, none, Generous, 100},
		{"thrifty", 50, 0, none, Thrifty, 100},
		{"thrifty with some requests", 50, 30, none, Thrifty, 100},
		{"bursty and tiny", 2, 0, none, Bursty, 400},
		{"bursty and small", 8, 0, none, Bursty, 200},
		{"bursty and larger", 50, 0, none, Bursty, 100},
		{"low limit", 100, 0, 500, Generous, 150},
		{"at the limit", 100, 0, 100, Generous, 100},
		{"a flood begins", 100, 80, none, Generous, 220},
		{"flooded", 250, 192, none, Generous, 50},
		{"large and flooded", 1000, 190, none, Generous, 81},
	} {
		if got := c.pacing.percent(c.live*mib, c.inFlight*mib, c.limit*mib); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

// gogc runs the garbage collector until GOGC has the given value, but at most the given number of times. It returns GOGC's last value.
func gogc(until uint64, times int) uint64 {
	sample := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	for range times {
		runtime.GC()
		time.Sleep(5 * time.Millisecond)
		if metrics.Read(sample); sample[0].Value.Uint64() == until {
			break
		}
	}
	return sample[0].Value.Uint64()
}

func TestPace(t *testing.T) {
	const own = 77 // set the percentage directly, because the runtime reads GOGC only at startup
	defer debug.SetGCPercent(debug.SetGCPercent(own))
	live := make([]byte, 2*smallHeap)
	defer runtime.KeepAlive(live)
	var inFlight atomic.Int64
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	t.Setenv("GOGC", "77")
	Pace(ctx, Generous, inFlight.Load)
	if got := gogc(mostPercent, 10); got != own {
		t.Fatalf("GOGC is %d, so the environment doesn't win", got)
	}

	t.Setenv("GOGC", "")
	Pace(ctx, Generous, inFlight.Load)
	if got := gogc(mostPercent, 1000); got != mostPercent {
		t.Errorf("GOGC is %d with plenty of memory", got)
	}
	inFlight.Store(plenty)
	if got := gogc(50, 1000); got != 50 {
		t.Errorf("GOGC is %d in a flood", got)
	}

	stop()
	inFlight.Store(0)
	if got := gogc(mostPercent, 10); got != 50 {
		t.Errorf("GOGC has changed to %d after the context ended", got)
	}
}
