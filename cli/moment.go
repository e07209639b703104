package cli

import (
	"strconv"
	"strings"
	"time"
)

// ParseMoment parses a time, or a duration that means "this long ago". If the text has no time zone, it uses now.Location().
func ParseMoment(text string, now time.Time) (_ time.Time, ok bool) {
	if ago, ok := parseDuration(text); ok {
		return now.Add(-ago), true
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly, "2006-01-02 15:04", "2006-01-02T15:04:05", "2006-01-02T15:04"} {
		if at, err := time.ParseInLocation(layout, text, now.Location()); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}

// parseDuration reads a duration that isn't negative. Unlike time.ParseDuration, it also takes a number of days, such as 7d.
func parseDuration(text string) (_ time.Duration, ok bool) {
	if number, found := strings.CutSuffix(text, "d"); found {
		days, err := strconv.ParseUint(number, 10, 16)
		return time.Duration(days) * 24 * time.Hour, err == nil
	}
	d, err := time.ParseDuration(text)
	return d, err == nil && d >= 0
}
