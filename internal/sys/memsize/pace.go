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
	// Bursty takes extra memory while the heap is small. It's for programs that share a machine with tasks, and use ReturnWhenIdle.
	Bursty
	// Generous takes extra memory while there is plenty. It takes none while the heap is small, so that an idle daemon stays small.
	Generous
)

const (
	// usualPercent is Go's default for GOGC, and mostPercent is the highest value that Pace sets.
	usualPercent, mostPercent = 100, 400
	// smallHeap is the largest heap that counts as small. It's also the most garbage that Bursty allows such a heap.
	smallHeap = 16 << 20
	// plenty is the heap size up to which Pace allows extra garbage. It leaves room below the threat model's 512 MB.
	plenty = 400 << 20
)

// Pace adjusts GOGC after each garbage collection, until ctx ends. It does nothing if the GOGC variable is set. A
// process can have only one Pace at a time.
//
// Go's default lets the heap double. Pace doesn't apply that to the bytes held by requests, which inFlight returns, unless
// the Pacing allows more garbage. Otherwise, a flood of requests would take twice as much memory as the gate allows.
func Pace(ctx context.Context, p Pacing, inFlight func() int64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	afterEachCollection(ctx, func() {
		samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/gogc:percent"}}
		metrics.Read(samples)
		live := int64(samples[0].Value.Uint64() + samples[1].Value.Uint64()) //nolint:gosec // it fits
		percent := p.percent(live, inFlight(), debug.SetMemoryLimit(-1))
		if uint64(percent) != samples[2].Value.Uint64() { //nolint:gosec // it's positive
			debug.SetGCPercent(int(percent)) // this stops the world
		}
	})
}

// percent returns the value of GOGC for a live heap. limit is GOMEMLIMIT.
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

// afterEachCollection calls do on another goroutine after each garbage collection, until ctx ends.
func afterEachCollection(ctx context.Context, do func()) {
	garbage := new(*byte) // a pointer-free object could share a tiny allocation with a live one
	runtime.AddCleanup(garbage, func(struct{}) {
		if ctx.Err() == nil {
			afterEachCollection(ctx, do)
			do()
		}
	}, struct{}{})
}
