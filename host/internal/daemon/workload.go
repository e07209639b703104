package daemon

import (
	"net"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
	"github.com/mezzo-cluster/mezzo/internal/strangers"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
)

const (
	// A master with manyAgents or more is busy in each second in which it allocates busyBytes; see workload.
	manyAgents = 1000
	busyBytes  = 16 << 20
	// In a second in which busyAgents or more register, the work for strangers counts, too.
	busyAgents = 100
	// It may have more garbage until it hasn't been busy for calmTime.
	calmTime = 5 * time.Second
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

func (e *epoch) totals() totals {
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(allocated)
	t := totals{allocated: int64(allocated[0].Value.Uint64())} //nolint:gosec // it fits
	t.agents, _ = e.loop.State().AgentCounts()
	for _, l := range e.daemon.public {
		t.byStrangers += l.Garbage()
	}
	return t
}

// workload decides whether a master is busy. What it allocates for strangers doesn't count, or anybody could make it keep relaxedGarbage.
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

// watchWorkload allows more garbage while a large cluster is busy, until the epoch ends.
func (e *epoch) watchWorkload() {
	var busy, freed time.Time
	var work workload
	for relaxed := false; e.ctx.Err() == nil; _ = backoff.Sleep(e.ctx, time.Second) {
		switch isBusy := work.isBusy(e.totals()); {
		case hasManyAgents(e.loop.State()) && isBusy:
			relaxed, busy = true, time.Now()
			e.collector.relax(true)
		case relaxed && time.Since(busy) > calmTime:
			relaxed = false
			if e.collector.relax(false); time.Since(freed) > freeAgain {
				freed = time.Now()
				go debug.FreeOSMemory() // the end of the epoch must not wait for it
			}
		}
	}
}
