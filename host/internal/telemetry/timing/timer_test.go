package timing

import (
	"math"
	"testing"
	"time"
)

// The expected values are what Mesos computes from the same durations.
func TestTimer(t *testing.T) {
	t.Parallel()
	var few, many Timer
	few.Add(122112 * time.Nanosecond)
	few.Add(96 * time.Microsecond)
	got := map[string]float64{}
	few.AddTo(got, "t")
	for name, want := range map[string]float64{
		"t": 0.096, "t/count": 2, "t/min": 0.096, "t/max": 0.122112, "t/p50": 0.109056, "t/p90": 0.1195008, "t/p95": 0.1208064,
		"t/p99": 0.12185088, "t/p999": 0.122085888, "t/p9999": 0.1221093888,
	} {
		if math.Abs(got[name]-want) > 1e-9 {
			t.Errorf("%s is %v, want %v", name, got[name], want)
		}
	}
	for i := range kept + 10 {
		many.Add(time.Duration(i) * time.Millisecond)
	}
	clear(got)
	many.AddTo(got, "t")
	if got["t/count"] != kept || got["t/min"] != 10 || got["t"] != kept+9 || got["t/max"] != kept+9 {
		t.Errorf("metrics after more than %d durations: %v", kept, got)
	}
}
