package memsize

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// held returns how many bytes of the heap haven't been returned to the system, and the number of garbage collections so far.
func held() (bytes uint64, collections uint32) {
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return s.HeapSys - s.HeapReleased, s.NumGC
}

// A busy program is left alone. Once it's idle, it returns its garbage to the system, including buffers in pools, and does so only once.
func TestReturnWhenIdle(t *testing.T) { // not parallel: the heap is the whole program's
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	synctest.Test(t, func(t *testing.T) {
		const size = 16 << 20
		pass := func(d time.Duration) { time.Sleep(d); synctest.Wait() }
		defer ReturnWhenIdle()()
		var pool sync.Pool
		_, before := held()
		for range 3 {
			pool.Put(new([size]byte))
			pass(time.Second)
		}
		if _, n := held(); n != before {
			t.Errorf("%d collections while it's busy", n-before)
		}
		pass(time.Second)
		bytes, before := held()
		if bytes >= size {
			t.Errorf("it holds %d bytes at rest", bytes)
		}
		pass(time.Minute)
		if _, n := held(); n != before {
			t.Errorf("%d more collections without new garbage", n-before)
		}
	})
}
