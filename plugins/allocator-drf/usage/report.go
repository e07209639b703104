package usage

import (
	"maps"
	"math"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/cluster/ledger"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// maxRecords limits the records in a Usage response, so that a tenant with many names can't make the response too large to send.
const maxRecords = 10_000

// Usage returns the usage that q asks for, including measurements that haven't been written yet.
func (r *Recorder) Usage(q allocator.UsageRequest) (allocator.Usage, error) {
	if err := r.store.problem(); err != nil {
		return allocator.Usage{}, err
	}
	now := r.advance(q.Now)
	all, _ := r.project(now)
	report := all.Sum(ledger.Query{Now: now, Since: q.Since, Until: q.Until, Step: q.Step})
	out := allocator.Usage{
		Since: report.Since, Until: report.Until, Records: []allocator.UsageRecord{}, Prices: r.options.Prices, Currency: r.options.Currency,
	}
	for i, p := range report.Periods {
		for _, one := range fold(p.Rows, max(1, (maxRecords-len(out.Records))/(len(report.Periods)-i))) {
			out.Records = append(out.Records, allocator.UsageRecord{
				Start: p.Start, End: p.End, Role: one.Key.Role, Principal: one.Key.Principal, Framework: one.Key.Framework, Hours: maps.Clone(one.Hours),
			})
		}
	}
	return out, nil
}

// PastUse returns the average usage of each role's own frameworks, by role and resource name. Older usage decays exponentially:
// a role that has always used 4 CPUs has an average of 4, and the average drops to 2 one half-life after the role stops.
func (r *Recorder) PastUse(now time.Time, halfLife time.Duration) map[string]map[string]float64 {
	const forgotten = 10 // the number of half-lives after which usage is ignored
	weight := func(t time.Time) float64 { return math.Exp2(-float64(now.Sub(t)) / float64(halfLife)) }
	byRole := map[string]amounts{}
	for _, p := range r.store.periods {
		end := p.End
		if now.Before(end) {
			end = now
		}
		if !end.After(p.Start) || now.Sub(end)/forgotten > halfLife {
			continue
		}
		factor := (weight(end) - weight(p.Start)) / end.Sub(p.Start).Hours() // as if the use was spread evenly over the period
		for _, one := range p.Rows {
			if byRole[one.Key.Role] == nil {
				byRole[one.Key.Role] = amounts{}
			}
			add(byRole[one.Key.Role], one.Hours, factor)
		}
	}
	return byRole
}
