package ledger

import "time"

// Usage is kept by the hour for today and the hourlyDays days before, and by the day for this month and the dailyMonths months before.
const hourlyDays, dailyMonths = 2, 3

const day = 24 * time.Hour

// grains holds the times since which usage is kept by the hour, and by the day. Older usage is kept by the month.
type grains struct{ hourly, daily time.Time }

func grainsAt(now time.Time) grains {
	return grains{now.Truncate(day).Add(-hourlyDays * day), MonthOf(now).AddDate(0, -dailyMonths, 0)}
}

// around returns the hour, day or month that contains t, depending on t's age.
func (g grains) around(t time.Time) (start, end time.Time) {
	t = t.UTC()
	switch {
	case !t.Before(g.hourly):
		start = t.Truncate(time.Hour)
		return start, start.Add(time.Hour)
	case !t.Before(g.daily):
		start = t.Truncate(day)
		return start, start.Add(day)
	}
	start = MonthOf(t)
	return start, start.AddDate(0, 1, 0)
}

// MonthOf returns the start of the month, in UTC, that a time is in.
func MonthOf(t time.Time) time.Time {
	year, month, _ := t.UTC().Date()
	return time.Date(year, month, 1, 0, 0, 0, 0, time.UTC)
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
