package usage

import (
	"bytes"
	"math"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// monthTotals is the document that gives authorization policies each role's usage in the current month.
type monthTotals struct {
	// Month is the year and the month in UTC, such as 2026-05.
	Month string `json:"month"`
	// Roles has the resource-hours of each role, including the roles below it.
	Roles map[string]amounts `json:"roles"`
}

// mayPublish reports whether it's time to publish the month's totals: at most once per PolicyInterval, or right away in a new month.
func (r *Recorder) mayPublish(now time.Time) bool {
	t := &r.term
	newMonth := !ledger.MonthOf(now).Equal(ledger.MonthOf(t.published))
	return newMonth || (t.unpublished || len(r.meter.accounts) > 0) && now.Sub(t.published).Abs() >= r.options.PolicyInterval
}

// publication returns the month's totals as JSON if their document needs an update now. Otherwise, it returns nil.
func (r *Recorder) publication(now time.Time, all periods) []byte {
	if !r.mayPublish(now) {
		return nil
	}
	totals, stored := totalsOf(now, all), r.store.documents[document.MonthlyUsage]
	if data := encode(totals); !bytes.Equal(data, stored.Data) && (len(totals.Roles) > 0 || stored.Version != 0) {
		return data
	}
	r.term.published, r.term.unpublished = now, false
	return nil
}

func totalsOf(now time.Time, all periods) monthTotals {
	month := ledger.MonthOf(now)
	var rows []row
	for _, p := range all {
		if p.Start.Before(month) || p.Start.After(now) {
			continue
		}
		for _, one := range p.Rows {
			rows = append(rows, row{Key: key{Role: one.Key.Role, Principal: one.Key.Principal}, Hours: one.Hours})
		}
	}
	totals := monthTotals{Month: month.Format("2006-01"), Roles: map[string]amounts{}}
	for _, one := range fit(joined(rows)) {
		for role, ok := one.Key.Role, true; ok; role, ok = resource.ParentRole(role) {
			if totals.Roles[role] == nil {
				totals.Roles[role] = amounts{}
			}
			add(totals.Roles[role], one.Hours, 1)
		}
	}
	for _, hours := range totals.Roles {
		for name := range hours {
			hours[name] = math.Round(hours[name]*1e6) / 1e6
		}
	}
	return totals
}
