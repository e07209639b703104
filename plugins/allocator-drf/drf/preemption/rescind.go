package preemption

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// New offers respect all quotas, but older offers can violate them after a quota has changed or an agent has left. The allocator
// can't tell offers from tasks, so it sweeps over everything that frameworks hold (see cluster.Use). It first asks the host to
// rescind just enough to cover the shortage. If that doesn't help, it asks for more in each round, until it has asked for everything.

const (
	// sweepGrowth is the factor by which the requested amount grows from one round of a sweep to the next.
	sweepGrowth = 8
	// SweepPause is the delay before an unsuccessful sweep is repeated, in case the host dropped some of its rescissions.
	SweepPause = 5 * time.Minute
)

// sweep is a search for offers that violate a limit or keep a guarantee from being met.
type sweep struct {
	number uint64  // identifies the sweep; stored in cluster.Use.Asked so that a sweep tries to rescind each Use's offers only once
	factor float64 // the next round asks for this multiple of what is lacking
	begins time.Time
	next   time.Time // when the next round is due
	active bool      // a guarantee may be unmet, or a limit exceeded
	rest   []allocator.Rescission
}

// restart begins a new sweep, but not before the given time.
func (s *sweep) restart(at time.Time) { s.number, s.factor, s.begins = s.number+1, 1, at }

// Rescissions removes and returns queued rescissions for the host, up to the given number.
func (p *Preemptor) Rescissions(most int) []allocator.Rescission {
	out := shift(&p.rescissions, most)
	return append(out, shift(&p.sweep.rest, most-len(out))...)
}

func shift[T any](queue *[]T, n int) []T {
	n = min(n, len(*queue))
	out := (*queue)[:n:n]
	*queue = (*queue)[n:]
	return out
}

// sweepOffers decides which offers to rescind, if it's time for another round.
func (p *Preemptor) sweepOffers(now time.Time) {
	s := &p.sweep
	if !s.active || now.Before(s.next) {
		return
	}
	s.next = now.Add(p.cluster.Interval)
	lacking := make([]float64, len(p.cluster.Quotas.Required))
	for name := range lacking {
		slack := p.cluster.Quotas.Headroom.Get(name) - p.cluster.Quotas.Required.Get(name)
		if p.cluster.Quotas.Required[name] > 0 {
			lacking[name] = -float64(p.cluster.Quotas.Pool.Covered(name, slack)) * s.factor
		}
	}
	if s.active = slices.ContainsFunc(lacking, func(x float64) bool { return x > 0 }) || p.cluster.Quotas.OverLimit(); !s.active {
		s.restart(time.Time{})
		return
	}
	if now.Before(s.begins) {
		return
	}
	s.rest = nil
	for _, ag := range p.cluster.AgentList {
		for i := range ag.Uses {
			if u := &ag.Uses[i]; ag.Active && u.Asked != s.number && p.inTheWay(u, lacking) {
				u.Asked = s.number
				s.rest = append(s.rest, allocator.Rescission{Framework: u.Client.Framework.ID, Agent: ag.ID})
			}
		}
	}
	if s.factor *= sweepGrowth; len(s.rest) == 0 {
		s.restart(now.Add(SweepPause))
	}
}

// inTheWay reports whether u holds resources that exceed a quota limit, or that other roles need for their guarantees.
// Resources within the guarantee of u's own role don't count. The lacking argument holds what the guarantees still need,
// and inTheWay reduces it by the amounts that u would give up.
func (p *Preemptor) inTheWay(u *cluster.Use, lacking []float64) (yes bool) {
	for x := range u.Resources.All() {
		if !vector.Counted(&x) || vector.ReservedFor(&x) != "" {
			continue
		}
		name, excess := p.cluster.Names.Of(x.Name), int64(x.Scalar)
		for q := u.Client.Node.Quota; q != nil && excess > 0; q = q.Parent {
			yes = yes || slices.ContainsFunc(q.Limits, func(l quota.Limit) bool { return l.Name == name && q.Exceeds(l) })
			excess = min(excess, q.Excess(name))
		}
		if excess > 0 && name < len(lacking) && lacking[name] > 0 {
			lacking[name] -= float64(excess)
			yes = true
		}
	}
	return yes
}
