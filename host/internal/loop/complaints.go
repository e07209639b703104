package loop

import (
	"log/slog"
	"time"
)

// A principal can cause maxComplaints lines in each complaintPeriod.
const (
	maxComplaints   = 100
	complaintPeriod = time.Minute
)

// Complaints limits the log lines about calls and tasks that were refused or dropped. A principal can cause any number of those. Don't use
// it for a line that is the only record of a change. The zero value is ready for use.
type Complaints struct {
	until  time.Duration
	counts map[string]int
}

// Take reports whether another line about a principal may be logged. If it's the last one for now, Take adds an attribute that says so.
// The time must come from a monotonic clock.
func (c *Complaints) Take(now time.Duration, principal string, attrs []slog.Attr) (_ []slog.Attr, ok bool) {
	if c.counts == nil || now >= c.until {
		c.until, c.counts = now+complaintPeriod, map[string]int{}
	}
	if c.counts[principal] == maxComplaints {
		return nil, false
	}
	if c.counts[principal]++; c.counts[principal] == maxComplaints {
		attrs = append(attrs, slog.String("principal", principal),
			slog.String("note", "further refusals for this principal aren't logged for up to a minute"))
	}
	return attrs, true
}
