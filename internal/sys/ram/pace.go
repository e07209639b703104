package ram

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// Values for the argument most of Pace. Like GOGC, they are percentages of the live heap.
const (
	// Thrifty is Go's default. It's for programs that share a machine with tasks.
	Thrifty = 100
	// Generous takes memory to save CPU time.
	Generous = 400
)

const (
	// smallHeap is the size up to which a heap keeps Go's default, so that an idle daemon stays small.
	smallHeap = 16 << 20
	// plenty is the size up to which garbage may fill the heap. It leaves room below the threat model's 512 MB.
	plenty = 400 << 20
)

// Pace decides after each garbage collection when the next one is due, until ctx ends. It does nothing if GOGC is set.
// A process can have only one Pace at a time.
//
// While memory is plentiful, garbage may take up to most percent of the live heap. Otherwise, Go's default of 100 applies, but not to
// the bytes that requests hold, which inFlight returns. So a flood of requests doesn't take twice its size.
func Pace(ctx context.Context, most int64, inFlight func() int64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	afterEachCollection(ctx, func() {
		samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/gogc:percent"}}
		metrics.Read(samples)
		live := int64(samples[0].Value.Uint64() + samples[1].Value.Uint64()) //nolint:gosec // it fits
		percent := garbagePercent(live, inFlight(), debug.SetMemoryLimit(-1), most)
		if uint64(percent) != samples[2].Value.Uint64() { //nolint:gosec // it's positive
			debug.SetGCPercent(int(percent)) // this stops the world
		}
	})
}

// garbagePercent returns the value of GOGC for a live heap. limit is GOMEMLIMIT.
func garbagePercent(live, inFlight, limit, most int64) int64 {
	if live <= smallHeap {
		return Thrifty
	}
	usual := max(live-inFlight, live/2)
	spare := min(min(plenty, limit/2)-live-inFlight, live*most/100)
	return 100 * max(usual, spare) / live
}

// afterEachCollection calls do on another goroutine after each garbage collection, until ctx ends.
func afterEachCollection(ctx context.Context, do func()) {
	garbage := new(*byte) // without a pointer, it could share its memory with an object that lives on
	runtime.AddCleanup(garbage, func(struct{}) {
		if ctx.Err() == nil {
			afterEachCollection(ctx, do)
			do()
		}
	}, struct{}{})
}
