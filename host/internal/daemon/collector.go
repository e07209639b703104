package daemon

import (
	"cmp"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

const gcPercent = 50

const (
	// frugalPercent replaces gcPercent for at least frugalTime, because each change stops the world.
	frugalPercent = 10
	frugalTime    = time.Minute
	// With manyStreams event streams or more, streamsPercent replaces frugalPercent. Each collection then has to scan many goroutines, so at
	// frugalPercent, collections would run back to back and delay calls.
	manyStreams    = 600
	streamsPercent = 20
	// The live heap has grown if it's more than maxGrowth bytes above its lowest size in this growthPeriod and the previous one.
	maxGrowth    = 32 << 20
	growthPeriod = 5 * time.Minute
	// relaxedGarbage is the garbage of a large, busy master, in bytes. It's a fixed amount, so it doesn't multiply what clients make the master keep.
	relaxedGarbage = 256 << 20
	// mostPercent limits the percentage, because the heap can grow a lot before watch lowers it.
	mostPercent = 300
)

// collector decides how much garbage a daemon may have. It is safe for concurrent use.
//
// It's frugal while somebody may be using much of the memory, because garbage would add another 50%. The state machine knows who is near their
// limit, but not about calls and responses in progress. Those show up as growth of the heap. A large cluster is never frugal, and is
// relaxed while it's busy, because each collection has to visit all agents and tasks.
type collector struct {
	mu      sync.Mutex
	load    load
	growth  growth
	heap    uint64 // what the last collection has kept, with stacks
	grown   bool
	relaxed bool
	stopped bool
	frugal  time.Time // when it last had a reason to be frugal
	percent int       // zero until the first change
}

// load is what a collector needs to know from a state machine.
type load struct {
	nearLimit bool // a principal, or the agents of a certificate
	large     bool // the cluster has manyAgents
	streams   int  // connected frameworks
}

// watch checks the heap after each collection, until stop is called.
func (c *collector) watch() {
	sizes := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(sizes)
	c.change(func() {
		c.heap = sizes[0].Value.Uint64() + sizes[1].Value.Uint64()
		c.grown = c.growth.exceeded(time.Now(), c.heap)
		if !c.stopped {
			runtime.AddCleanup(new(*byte), (*collector).watch, c) // the next collection frees the new object
		}
	})
}

// update must be called after each round of the state machine's loop.
func (c *collector) update(l load) { c.change(func() { c.load = l }) }

// relax sets whether a large cluster is busy.
func (c *collector) relax(busy bool) { c.change(func() { c.relaxed = busy }) }

// stop restores gcPercent for good.
func (c *collector) stop() { c.change(func() { c.stopped = true }) }

// change calls edit with the lock, and then adjusts Go's collector.
func (c *collector) change(edit func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	edit()
	if c.load.nearLimit || c.grown {
		c.frugal = time.Now()
	}
	if percent := c.wanted(); percent != cmp.Or(c.percent, gcPercent) && os.Getenv("GOGC") == "" {
		c.percent = percent
		debug.SetGCPercent(percent)
	}
}

func (c *collector) wanted() (percent int) {
	switch {
	case c.stopped:
		return gcPercent
	case c.relaxed:
		return max(gcPercent, int(min(mostPercent, 100*relaxedGarbage/(1+c.heap)))) //nolint:gosec // small
	case c.load.large || time.Since(c.frugal) > frugalTime:
		return gcPercent
	case c.load.streams >= manyStreams || c.percent == streamsPercent && c.load.streams >= manyStreams/2:
		return streamsPercent
	}
	return frugalPercent
}

// growth remembers the lowest sizes of the live heap. The zero value is ready.
type growth struct {
	began             time.Time // of the current period
	current, previous uint64
}

// exceeded records a size, and reports whether the heap has grown by more than maxGrowth.
func (g *growth) exceeded(now time.Time, live uint64) bool {
	switch {
	case g.began.IsZero():
		*g = growth{now, live, live}
	case now.Sub(g.began) > growthPeriod:
		*g = growth{now, live, g.current}
	}
	g.current = min(g.current, live)
	return live > min(g.current, g.previous)+maxGrowth
}
