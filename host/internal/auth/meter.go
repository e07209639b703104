package auth

import (
	"maps"
	"sync"
	"time"
)

// Meter limits how many bytes per second each principal can use. Callers without a name can't be told apart, so they never wait. It is safe
// for concurrent use.
type Meter struct {
	rate  int
	burst time.Duration

	mu sync.Mutex
	// paid holds the time when each principal will have paid off its bytes. Times in the past are removed once the map has sweepAt entries.
	paid    map[string]time.Time
	sweepAt int
}

// NewMeter returns a Meter that allows rate bytes a second, with bursts of up to burst bytes.
func NewMeter(rate, burst int) *Meter {
	return &Meter{rate: rate, burst: time.Duration(burst) * time.Second / time.Duration(rate), paid: map[string]time.Time{}}
}

// Delay returns how long a principal has to wait until it's within its limit again.
func (m *Meter) Delay(who Principal) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	until, found := m.paid[who.Name]
	if !found {
		return 0
	}
	return max(0, time.Until(until)-m.burst)
}

// Charge counts bytes toward a principal's Delay. It returns the Delay before this charge, so concurrent callers wait for different times.
func (m *Meter) Charge(who Principal, bytes int) time.Duration {
	if who.Name == "" {
		return 0
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.paid) >= m.sweepAt {
		maps.DeleteFunc(m.paid, func(_ string, until time.Time) bool { return until.Before(now) })
		m.sweepAt = 2*len(m.paid) + 100
	}
	until := m.paid[who.Name]
	if until.Before(now) {
		until = now
	}
	m.paid[who.Name] = until.Add(time.Duration(bytes) * time.Second / time.Duration(m.rate))
	return max(0, until.Sub(now)-m.burst)
}
