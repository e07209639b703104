package ledger

import "time"

// hourlyDays is the number of past days for which a ledger keeps hourly usage, not counting today. dailyMonths is the
// number of past months for which it keeps daily usage, not counting the current month.
const hourlyDays, dailyMonths = 2, 3

const day = 24 * time.Hour

// grains holds two cutoff times. Usage before g.hourly is merged into days, and usage before g.daily is merged into months.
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

// MonthOf returns the start of the UTC month that contains t.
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
