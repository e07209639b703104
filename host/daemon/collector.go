package daemon

import (
	"net"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/mezzo-cluster/mezzo/host/master"
	"github.com/mezzo-cluster/mezzo/internal/garbage"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const gcPercent = 50

// tuneCollector limits garbage to half of the live heap plus 8 MiB, until the returned function is called. By default, Go doubles
// whatever a client makes a daemon keep, and collects a small heap dozens of times a second. GOGC overrides this.
func tuneCollector() (undo func()) { return garbage.Limit(gcPercent, 16<<20) }

const (
	// A master with manyAgents or more is busy in each second in which it allocates busyBytes; see workload.
	manyAgents = 1000
	busyBytes  = 16 << 20
	// In a second in which busyAgents or more register, the work for strangers counts, too.
	busyAgents = 100
	// extraGarbage is how much more garbage it may have, until it hasn't been busy for calmTime.
	extraGarbage = 256 << 20
	calmTime     = 5 * time.Second
	// It then returns the memory, but at most once in freeAgain, because that takes a collection.
	freeAgain = 2 * time.Minute
)

func hasManyAgents(s *master.State) bool {
	registered, expected := s.AgentCounts()
	return registered+expected >= manyAgents
}

// addPublic remembers a listener if it has a budget for strangers. Call it before the first epoch.
func (m *masterDaemon) addPublic(l net.Listener) {
	if limited, ok := l.(*strangers.Listener); ok {
		m.public = append(m.public, limited)
	}
}

// totals are figures of a master that a workload compares from second to second.
type totals struct {
	allocated, byStrangers int64 // bytes
	agents                 int
}

func (e *epoch) totals(allocated metrics.Sample) totals {
	t := totals{allocated: int64(allocated.Value.Uint64())} //nolint:gosec // it fits
	t.agents, _ = e.loop.State().AgentCounts()
	for _, l := range e.daemon.public {
		t.byStrangers += l.Garbage()
	}
	return t
}

// workload decides whether a master is busy. What it allocates for strangers doesn't count, or anybody could make it keep extraGarbage.
type workload struct {
	last totals
	// ignored is how many bytes were allocated for strangers. It fades over a few seconds, because a stranger's request can wait before it's handled.
	ignored int64
}

// isBusy must be called once a second.
func (w *workload) isBusy(now totals) bool {
	w.ignored = max(now.byStrangers-w.last.byStrangers, w.ignored/2)
	if now.agents-w.last.agents >= busyAgents {
		w.ignored = 0 // agents look like strangers while they search for the leader
	}
	own := now.allocated - w.last.allocated - w.ignored
	w.last = now
	return own >= busyBytes
}

// relaxCollector collects less often while a large cluster is busy, until the epoch ends. Each collection has to visit all
// agents and tasks. The extra garbage is a fixed amount, so it doesn't multiply what clients make the master keep.
func (e *epoch) relaxCollector() {
	if os.Getenv("GOGC") != "" {
		return
	}
	heap := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	var busy, freed time.Time
	var work workload
	for relaxed := false; e.ctx.Err() == nil || relaxed; _ = backoff.Sleep(e.ctx, time.Second) {
		metrics.Read(heap)
		switch isBusy := work.isBusy(e.totals(heap[0])); {
		case e.ctx.Err() != nil:
			debug.SetGCPercent(gcPercent)
			return
		case hasManyAgents(e.loop.State()) && isBusy:
			relaxed, busy = true, time.Now()
			// The heap may grow quickly until the next look, so the percentage has a limit, too.
			debug.SetGCPercent(gcPercent + int(min(250, 100*extraGarbage/(1+heap[1].Value.Uint64()+heap[2].Value.Uint64())))) //nolint:gosec // small
		case relaxed && time.Since(busy) > calmTime:
			relaxed = false
			if debug.SetGCPercent(gcPercent); time.Since(freed) > freeAgain {
				freed = time.Now()
				go debug.FreeOSMemory() // the end of the epoch must not wait for it
			}
		}
	}
}
