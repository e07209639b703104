package effect

import (
	"sync"
	"time"
)

// Step is how long a state machine took to handle an event.
type Step struct {
	// Event is the event's name in metrics.
	Event string
	Took  time.Duration
}

// AddTo adds the step's time to a set of metrics, once without and once with the event's name.
func (s Step) AddTo(into map[string]float64, prefix string) {
	into[prefix+"slowest_step_secs"] = s.Took.Seconds()
	if s.Event != "" {
		into[prefix+"slowest_step_secs/"+s.Event] = s.Took.Seconds()
	}
}

// slowWindow is the minimum time for which a slow step is remembered. The maximum is twice that.
const slowWindow = time.Minute

// slowest remembers the slowest step of the current window and of the one before. Only the loop may call isSlow
// and set; get is safe for concurrent use.
type slowest struct {
	mu      sync.Mutex
	began   time.Time // start of the current window
	now     Step
	earlier Step
}

// isSlow reports whether a step is the slowest of its window.
func (s *slowest) isSlow(now time.Time, took time.Duration) bool {
	return took > s.now.Took || now.Sub(s.began) > slowWindow
}

func (s *slowest) set(now time.Time, step Step) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rotate(now)
	if step.Took > s.now.Took {
		s.now = step
	}
}

func (s *slowest) get(now time.Time) Step {
	s.mu.Lock()
	defer s.mu.Unlock()
	if away := now.Sub(s.began); away > 2*slowWindow {
		return Step{}
	} else if away > slowWindow || s.now.Took > s.earlier.Took {
		return s.now
	}
	return s.earlier
}

// rotate starts a new window if the current one is over.
func (s *slowest) rotate(now time.Time) {
	switch away := now.Sub(s.began); {
	case away > 2*slowWindow:
		s.began, s.now, s.earlier = now, Step{}, Step{}
	case away > slowWindow:
		s.began, s.now, s.earlier = now, Step{}, s.now
	}
}
