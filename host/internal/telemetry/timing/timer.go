// Package timing measures how long operations take, and reports it as Mesos does. It needs only the standard library.
package timing

import (
	"maps"
	"math"
	"slices"
	"sync"
	"time"
)

// kept is how many durations a timer keeps.
const kept = 1000

// Timer keeps the latest durations of a repeated operation. It is safe for concurrent use.
type Timer struct {
	mu    sync.Mutex
	times []time.Duration // a ring buffer once it is full
	next  int
}

// Add adds a duration.
func (t *Timer) Add(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.times) < kept {
		t.times = append(t.times, d)
	} else {
		t.times[t.next] = d
	}
	t.next = (t.next + 1) % kept
}

// AddTo adds the latest duration in ms, and if there are several, their number, minimum, maximum and percentiles.
func (t *Timer) AddTo(into map[string]float64, name string) {
	t.mu.Lock()
	if len(t.times) == 0 {
		t.mu.Unlock()
		return
	}
	last := t.times[(t.next+kept-1)%kept]
	sorted := slices.Sorted(slices.Values(t.times))
	t.mu.Unlock()
	into[name] = milliseconds(last)
	if len(sorted) < 2 {
		return
	}
	into[name+"/count"] = float64(len(sorted))
	maps.Copy(into, map[string]float64{
		name + "/min": milliseconds(sorted[0]), name + "/max": milliseconds(sorted[len(sorted)-1]),
		name + "/p50": percentile(sorted, 0.5), name + "/p90": percentile(sorted, 0.9), name + "/p95": percentile(sorted, 0.95),
		name + "/p99": percentile(sorted, 0.99), name + "/p999": percentile(sorted, 0.999), name + "/p9999": percentile(sorted, 0.9999),
	})
}

// percentile interpolates between the two closest durations, as Mesos does.
func percentile(sorted []time.Duration, p float64) float64 {
	at := p * float64(len(sorted)-1)
	below := int(math.Floor(at))
	if below == len(sorted)-1 {
		return milliseconds(sorted[below])
	}
	low, high := milliseconds(sorted[below]), milliseconds(sorted[below+1])
	return low + (at-float64(below))*(high-low)
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
