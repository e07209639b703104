package ledger

import (
	"slices"
	"time"
)

// Query asks for the periods that overlap the time from Since to Until.
type Query struct {
	Now time.Time
	// A zero Since means the start of the ledger. A zero Until means Now.
	Since, Until time.Time
	// Step is the length of the report's periods, which are aligned to multiples of Step in UTC. Longer periods aren't
	// split. If Step is 0, all periods are merged into one.
	Step time.Duration
}

// Report is the answer to a Query.
type Report[K Key[K]] struct {
	// Since and Until are the time range that the report covers. Periods aren't split, so it can be wider than the requested range.
	Since, Until time.Time
	// Periods are sorted, and lie between Since and Until. Callers must not modify the Hours maps in their rows.
	Periods []Period[K]
}

// Sum answers a query.
func (l Ledger[K]) Sum(q Query) Report[K] {
	if q.Until.IsZero() || q.Until.After(q.Now) {
		q.Until = q.Now
	}
	r := Report[K]{Since: earlier(q.Since, q.Until).UTC(), Until: q.Until.UTC()}
	outside := func(p Period[K]) bool { return !p.End.After(q.Since) || !p.Start.Before(q.Until) }
	periods := slices.DeleteFunc(slices.Clone(l), outside)
	if len(periods) == 0 || !q.Since.Before(q.Until) {
		return r
	}
	if first := periods[0].Start; q.Since.IsZero() || first.Before(r.Since) {
		r.Since = first
	}
	r.Until = later(r.Until, earlier(periods[len(periods)-1].End, q.Now.UTC()))
	for _, p := range periods {
		r.include(p, q.Step)
	}
	return r
}

// include appends a period, which must be later than the report's other periods.
func (r *Report[K]) include(p Period[K], step time.Duration) {
	start, end := r.Since, r.Until
	if step > 0 {
		start = p.Start
		if p.End.Sub(p.Start) < step {
			start = start.Truncate(step)
		}
		start, end = later(start, r.Since), earlier(later(start.Add(step), p.End), r.Until)
	}
	n := len(r.Periods)
	if n == 0 || !p.Start.Before(r.Periods[n-1].End) {
		if n > 0 {
			start = later(start, r.Periods[n-1].End)
		}
		r.Periods = append(r.Periods, Period[K]{start, end, p.Rows})
		return
	}
	last := &r.Periods[n-1]
	last.End, last.Rows = later(last.End, earlier(p.End, r.Until)), merge(last.Rows, p.Rows)
}

func merge[K Key[K]](a, b []Row[K]) []Row[K] {
	sum := make([]Row[K], 0, max(len(a), len(b)))
	for len(a) > 0 && len(b) > 0 {
		switch order := a[0].Key.Compare(b[0].Key); {
		case order < 0:
			sum, a = append(sum, a[0]), a[1:]
		case order > 0:
			sum, b = append(sum, b[0]), b[1:]
		default:
			sum = append(sum, Row[K]{a[0].Key, plus(a[0].Hours, b[0].Hours, 1)})
			a, b = a[1:], b[1:]
		}
	}
	return append(append(sum, a...), b...)
}

// Filter returns a ledger with only the rows for which keep returns true. It leaves out periods that become empty.
func (l Ledger[K]) Filter(keep func(K) bool) (kept Ledger[K]) {
	for _, p := range l {
		p.Rows = slices.DeleteFunc(slices.Clone(p.Rows), func(r Row[K]) bool { return !keep(r.Key) })
		if len(p.Rows) > 0 {
			kept = append(kept, p)
		}
	}
	return kept
}
