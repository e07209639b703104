package daemon

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"
)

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
)

// frugalCollector collects garbage more often while somebody may be using much of a daemon's memory. Otherwise, garbage would add another 50%.
// The state machine knows who is near their limit, but not about calls and responses in progress. Those show up as growth of the heap.
type frugalCollector struct {
	mu      sync.Mutex
	load    load
	growth  growth
	grown   bool
	stopped bool
	since   time.Time // zero unless it's frugal
	percent int
}

// load is what a frugalCollector needs to know from a state machine.
type load struct {
	nearLimit bool // a principal, or the agents of a certificate
	large     bool // the cluster has manyAgents, so it's left to relaxCollector
	streams   int  // connected frameworks
}

// watch checks the heap after each collection, until stop is called.
func (c *frugalCollector) watch() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopped {
		return
	}
	c.grown = c.growth.exceeded(time.Now(), live[0].Value.Uint64())
	c.adjust()
	runtime.AddCleanup(new(*byte), (*frugalCollector).watch, c) // the next collection frees the new object
}

// update adjusts the garbage collector. Call it after each round of the state machine's loop.
func (c *frugalCollector) update(l load) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.load = l
	c.adjust()
}

// stop restores gcPercent. Call it after the last update.
func (c *frugalCollector) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	c.restore()
}

func (c *frugalCollector) adjust() {
	percent := frugalPercent
	if c.load.streams >= manyStreams || c.percent == streamsPercent && c.load.streams >= manyStreams/2 {
		percent = streamsPercent
	}
	switch wanted := (c.load.nearLimit || c.grown) && !c.load.large; {
	case wanted && c.percent != percent && os.Getenv("GOGC") == "":
		c.since, c.percent = time.Now(), percent
		debug.SetGCPercent(percent)
	case !wanted && !c.since.IsZero() && (c.load.large || time.Since(c.since) > frugalTime):
		c.restore()
	}
}

func (c *frugalCollector) restore() {
	if !c.since.IsZero() {
		c.since, c.percent = time.Time{}, 0
		debug.SetGCPercent(gcPercent)
	}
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
