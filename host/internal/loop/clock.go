package loop

import "time"

// Time is a moment on two clocks. Use Mono for timeouts, because it never jumps, and Wall for messages and logs.
type Time struct {
	// Wall is the time of day, UTC.
	Wall time.Time
	// Mono is the time since an arbitrary moment, which is fixed as long as the process or simulation runs.
	Mono time.Duration
}

// Add returns the time plus d, on both clocks.
func (t Time) Add(d time.Duration) Time {
	return Time{Wall: t.Wall.Add(d), Mono: t.Mono + d}
}
