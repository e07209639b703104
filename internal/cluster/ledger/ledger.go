// Package ledger adds up resource-hours over time. It keeps recent usage by the hour, older usage by the day, and the rest by the month,
// all in UTC. The allocator and the job scheduler share it, so that their reports cover the same periods. It imports none of our packages.
package ledger

import (
	"maps"
	"slices"
	"time"
)

// maxRows limits the number of keys in a period. Tenants choose the names in keys, and must not be able to exhaust memory.
const maxRows = 1000

// Key identifies who used the resources.
type Key[K any] interface {
	Compare(other K) int
	// Overflow returns the key to use instead if a period has no room for more rows. Tenants must not be able to create many such keys.
	Overflow() K
}

// Ledger is a list of non-overlapping periods, oldest first. It can be stored as JSON, and nil is an empty Ledger.
// Methods never modify their receiver, but their results share memory with it.
type Ledger[K Key[K]] []Period[K]

// Period holds the usage from Start up to, but not including, End.
type Period[K Key[K]] struct {
	Start time.Time `json:"start"`
	End   time.Time `json:"end"`
	// Rows are sorted by their keys.
	Rows []Row[K] `json:"rows"`
}

// Row has the resource-hours of one key, by resource name.
type Row[K Key[K]] struct {
	Key   K                  `json:"key"`
	Hours map[string]float64 `json:"hours"`
}

// Use records that Key held resources between From and To. Amounts is keyed by resource name.
type Use[K Key[K]] struct {
	Key      K
	From, To time.Time
	Amounts  map[string]float64
}

// Add returns a new ledger with the uses added, and with old periods merged according to their age. It ignores a use
// unless To is after From. Each call copies the rows of the periods that it changes, so pass many uses at once.
func (l Ledger[K]) Add(now time.Time, uses ...Use[K]) Ledger[K] {
	grains := grainsAt(now)
	d := l.compact(grains)
	for _, u := range uses {
		for from := u.From; from.Before(u.To); {
			p := d.periodAt(from, grains)
			p.add(u.Key, u.Amounts, earlier(p.End, u.To).Sub(from).Hours())
			from = p.End
		}
	}
	return d.periods
}

// draft is a ledger that is being changed.
type draft[K Key[K]] struct {
	periods Ledger[K]
	// copied marks the periods whose rows have been cloned, and so may be modified. It's keyed by the period's start in Unix time.
	copied map[int64]bool
}

// compact returns a draft of the ledger in which old periods are merged into days or months.
func (l Ledger[K]) compact(g grains) *draft[K] {
	d := &draft[K]{make(Ledger[K], 0, len(l)+1), map[int64]bool{}}
	for _, p := range l {
		if start, end := g.around(p.Start); end.Sub(start) <= p.End.Sub(p.Start) {
			d.periods = append(d.periods, p)
			continue
		}
		coarse := d.periodAt(p.Start, g)
		for _, r := range p.Rows {
			coarse.add(r.Key, r.Hours, 1)
		}
	}
	return d
}

// periodAt returns the period that contains t, and creates it if necessary. The caller may modify the period until the next call.
func (d *draft[K]) periodAt(t time.Time, g grains) *Period[K] {
	at, found := slices.BinarySearchFunc(d.periods, t, func(p Period[K], t time.Time) int {
		if !t.Before(p.End) {
			return -1
		} else if t.Before(p.Start) {
			return 1
		}
		return 0
	})
	if !found {
		start, end := g.around(t)
		d.periods = slices.Insert(d.periods, at, Period[K]{Start: start, End: end})
	}
	p := &d.periods[at]
	if !d.copied[p.Start.Unix()] {
		p.Rows, d.copied[p.Start.Unix()] = slices.Clone(p.Rows), true
	}
	return p
}

// add multiplies the amounts by factor, and adds them to the key's row. If there's no room for a new row, it uses the overflow key.
func (p *Period[K]) add(key K, amounts map[string]float64, factor float64) {
	at, found := p.find(key)
	if !found && len(p.Rows) >= maxRows {
		key = key.Overflow()
		at, found = p.find(key)
	}
	if !found {
		p.Rows = slices.Insert(p.Rows, at, Row[K]{Key: key})
	}
	p.Rows[at].Hours = plus(p.Rows[at].Hours, amounts, factor)
}

func (p *Period[K]) find(key K) (at int, found bool) {
	return slices.BinarySearchFunc(p.Rows, key, func(r Row[K], key K) int { return r.Key.Compare(key) })
}

func plus(hours, amounts map[string]float64, factor float64) map[string]float64 {
	sum := make(map[string]float64, len(amounts))
	maps.Copy(sum, hours)
	for name, amount := range amounts {
		if amount > 0 {
			sum[name] += amount * factor
		}
	}
	return sum
}
