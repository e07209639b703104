package memsize

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// ReturnWhenIdle returns unused memory to the system whenever the program becomes idle, until stop is called. Go alone would
// take minutes to do so, and would still keep room for the heap to double. Use it in programs that share a machine with tasks.
func ReturnWhenIdle() (stop func()) {
	stopped := make(chan struct{})
	go func() {
		var w watcher
		for tick := time.Tick(time.Second); ; {
			select {
			case <-tick:
				w.look()
			case <-stopped:
				return
			}
		}
	}()
	return func() { close(stopped) }
}

type watcher struct{ atLook, atReturn uint64 }

// look returns unused memory to the system if the program has allocated little since the last call. Collecting a large
// heap is slow, so look doesn't collect again until new allocations add up to half of the live heap.
func (w *watcher) look() {
	const little, worthwhile = 128 << 10, 1 << 20
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	allocated, live := samples[0].Value.Uint64(), samples[1].Value.Uint64()
	if allocated-w.atLook < little && allocated-w.atReturn > max(worthwhile, live/2) {
		runtime.GC() // FreeOSMemory collects too, but it takes two collections to empty a sync.Pool
		debug.FreeOSMemory()
		w.atReturn = allocated
	}
	w.atLook = allocated
}
