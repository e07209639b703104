package memsize

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Pacing is a policy for trading memory for less garbage collection.
type Pacing int

const (
	// Thrifty never takes extra memory.
	Thrifty Pacing = iota
	// Bursty uses extra memory while the heap is small. It's for programs that share a machine with tasks. They should call ReturnWhenIdle.
	Bursty
	// Generous takes extra memory while plenty is available. A small heap gets none, so that an idle daemon stays small.
	Generous
)

const (
	// usualPercent is Go's default for GOGC, and mostPercent is the highest value that Pace sets.
	usualPercent, mostPercent = 100, 400
	// A heap of up to smallHeap bytes counts as small. With Bursty, smallHeap is also the most garbage that a small heap may build up.
	smallHeap = 16 << 20
	// plenty is the heap size, in bytes, up to which Pace allows extra garbage. It's safely below the threat model's limit of 512 MB.
	plenty = 400 << 20
)

// Pace adjusts GOGC after each garbage collection, until ctx ends. It does nothing if the GOGC environment variable is
// set. Only one Pace may run at a time. The inFlight function returns how many bytes requests currently hold.
//
// By default, Go lets the heap double, so a flood of requests would take twice as much memory as the admission gate
// allows. Pace therefore lowers GOGC when requests hold much of the heap, unless there is memory to spare.
func Pace(ctx context.Context, p Pacing, inFlight func() int64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	afterEachCollection(ctx, func() {
		samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/gogc:percent"}}
		metrics.Read(samples)
		live := int64(samples[0].Value.Uint64() + samples[1].Value.Uint64()) //nolint:gosec // a heap size fits in an int64
		percent := p.percent(live, inFlight(), debug.SetMemoryLimit(-1))
		if uint64(percent) != samples[2].Value.Uint64() { //nolint:gosec // it's positive
			debug.SetGCPercent(int(percent)) // this stops the world, so call it only when the value changes
		}
	})
}

// percent computes GOGC from the size of the live heap, the bytes that requests hold, and GOMEMLIMIT.
func (p Pacing) percent(live, inFlight, limit int64) int64 {
	most := int64(usualPercent)
	switch small := live <= smallHeap; {
	case small && p == Bursty:
		return min(100*smallHeap/max(live, 1), mostPercent)
	case small:
		return usualPercent
	case p == Generous:
		most = mostPercent
	}
	usual := max(live-inFlight, live/2)
	spare := min(min(plenty, limit/2)-live-inFlight, live*most/100)
	return 100 * max(usual, spare) / live
}

func afterEachCollection(ctx context.Context, do func()) {
	garbage := new(*byte) // use a pointer type: Go may pack a tiny pointer-free object with a live one, and never run its cleanup
	runtime.AddCleanup(garbage, func(struct{}) {
		if ctx.Err() == nil {
			afterEachCollection(ctx, do)
			do()
		}
	}, struct{}{})
}
