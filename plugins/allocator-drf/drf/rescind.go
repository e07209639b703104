package drf

import (
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// New offers respect all quotas. Older ones can be in the way after a quota has changed or an agent has left. The
// allocator can't tell them from tasks, so it sweeps over the uses: it asks for as much as is lacking, and if that
// doesn't help, for more and more, until it has asked for everything.

const (
	// sweepGrowth is how many times more each round of a sweep asks for than the one before.
	sweepGrowth = 8
	// sweepPause is the time after a sweep that hasn't helped. The host may have dropped some of its requests.
	sweepPause = 5 * time.Minute
)

// sweep is a search for offers that are in the way of quotas.
type sweep struct {
	number uint64  // see use.asked
	factor float64 // the next round asks for so many times what is lacking
	begins time.Time
	next   time.Time // of the next round
	active bool      // something may be lacking
	rest   []allocator.Rescission
}

// restart begins a new sweep, but not before the given time.
func (s *sweep) restart(at time.Time) { s.number, s.factor, s.begins = s.number+1, 1, at }

var _ allocator.Rescinder = (*Allocator)(nil)

// Rescind implements allocator.Rescinder.
func (a *Allocator) Rescind(_ context.Context, r allocator.RescindRequest) ([]allocator.Rescission, error) {
	out := shift(&a.lending.rescissions, r.Max)
	return append(out, shift(&a.sweep.rest, r.Max-len(out))...), nil
}

// shift removes up to n items from the front of a queue, and returns them.
func shift[T any](queue *[]T, n int) []T {
	n = min(n, len(*queue))
	out := (*queue)[:n:n]
	*queue = (*queue)[n:]
	return out
}

// reclaim decides which offers to rescind, if it's time for another round.
func (a *Allocator) reclaim(now time.Time) {
	s := &a.sweep
	if !s.active || now.Before(s.next) {
		return
	}
	s.next = now.Add(a.settings.interval)
	lacking := make([]float64, len(a.quotas.required))
	for name := range lacking {
		beyond := a.quotas.headroom.get(name) - a.quotas.required.get(name)
		if a.quotas.required[name] > 0 {
			lacking[name] = -float64(a.quotas.pool.covered(name, beyond)) * s.factor
		}
	}
	if s.active = slices.ContainsFunc(lacking, func(x float64) bool { return x > 0 }) || a.quotas.overLimit(); !s.active {
		s.restart(time.Time{})
		return
	}
	if now.Before(s.begins) {
		return
	}
	s.rest = nil
	for _, ag := range a.list {
		for i := range ag.uses {
			if u := &ag.uses[i]; ag.Active && u.asked != s.number && a.inTheWay(u, lacking) {
				u.asked = s.number
				s.rest = append(s.rest, allocator.Rescission{Framework: u.client.framework.ID, Agent: ag.ID})
			}
		}
	}
	if s.factor *= sweepGrowth; len(s.rest) == 0 {
		s.restart(now.Add(sweepPause))
	}
}

// overLimit reports whether a role has more than its limit, or would if its descendants had their guarantees.
func (q *quotas) overLimit() bool {
	for _, one := range q.roles {
		if slices.ContainsFunc(one.limits, one.exceeds) {
			return true
		}
	}
	return false
}

func (q *quota) exceeds(l limit) bool {
	left := l.amount - q.consumed.get(l.name)
	return left < 0 || q.pool.covered(l.name, left-q.below.get(l.name)) < 0
}

// inTheWay reports whether a use has something that is over a limit or lacking, and that no guarantee entitles it
// to. It subtracts that from what is lacking.
func (a *Allocator) inTheWay(u *use, lacking []float64) (yes bool) {
	for x := range u.resources.All() {
		if !counted(&x) || ownerOf(&x) != "" {
			continue
		}
		name, excess := a.names.of(x.Name), int64(x.Scalar)
		for q := u.client.node.quota; q != nil && excess > 0; q = q.parent {
			yes = yes || slices.ContainsFunc(q.limits, func(l limit) bool { return l.name == name && q.exceeds(l) })
			excess = min(excess, q.excess(name))
		}
		if excess > 0 && name < len(lacking) && lacking[name] > 0 {
			lacking[name] -= float64(excess)
			yes = true
		}
	}
	return yes
}
