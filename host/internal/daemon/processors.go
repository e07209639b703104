package daemon

import (
	"os"
	"runtime"
	"sync"
	"time"
)

const (
	// leastProcessors is enough for two heavy calls, the state machine, a stream of events and the collector, with one to spare.
	leastProcessors = 6
	// spareTime is how long the spare processors stay after the last heavy call. Each change to GOMAXPROCS stops the world.
	spareTime = 10 * time.Second
	// An agent's message is heavy if it takes at least heavyMessage bytes of memory.
	heavyMessage = 256 << 10
)

// spareProcessors raises GOMAXPROCS above a small machine's number of CPUs during heavy work. Otherwise, two busy goroutines delay all
// others by 10 to 20 ms at each step, and a call has about ten steps. The kernel schedules a waking thread much faster than that. Setting
// GOMAXPROCS in the environment turns this off. The zero value is ready for use, and it is safe for concurrent use.
type spareProcessors struct {
	mu    sync.Mutex
	until time.Time // zero unless GOMAXPROCS is raised
}

// want adds the spare processors, or keeps them for longer. Call it before heavy work.
func (s *spareProcessors) want() {
	if runtime.NumCPU() >= leastProcessors || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until.IsZero() {
		runtime.GOMAXPROCS(leastProcessors)
		time.AfterFunc(spareTime, s.expire)
	}
	s.until = time.Now().Add(spareTime)
}

func (s *spareProcessors) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if left := time.Until(s.until); left > 0 {
		time.AfterFunc(left, s.expire)
		return
	}
	s.until = time.Time{}
	runtime.SetDefaultGOMAXPROCS()
}
