package telemetry

import (
	"log/slog"
	"sync/atomic"
	"time"
)

// The verbosities, which are Mesos's logging levels. Higher ones add nothing.
const (
	Normal   uint32 = iota // as configured
	Debug                  // adds debug lines
	Requests               // adds every HTTP request
)

// Level is the level of a log. The zero value is info. It is safe for concurrent use.
type Level struct {
	configured slog.Level
	requests   bool
	raised     atomic.Pointer[raise]
}

type raise struct {
	verbosity uint32
	until     time.Time
}

// Raise sets the verbosity for a while, in place of an earlier Raise. The log never has less than it's configured to.
func (l *Level) Raise(verbosity uint32, lasts time.Duration) {
	l.raised.Store(&raise{verbosity, time.Now().Add(lasts)})
}

// Verbosity returns the present verbosity.
func (l *Level) Verbosity() uint32 {
	least := Normal
	if l.configured <= slog.LevelDebug {
		least = Debug
	}
	if r := l.raised.Load(); r != nil && time.Now().Before(r.until) {
		return max(least, r.verbosity)
	}
	return least
}

// Level implements slog.Leveler.
func (l *Level) Level() slog.Level {
	if l.Verbosity() >= Debug {
		return slog.LevelDebug
	}
	return l.configured
}

// LogsRequests reports whether HTTP requests are logged at present.
func (l *Level) LogsRequests() bool { return l.requests || l.Verbosity() >= Requests }
