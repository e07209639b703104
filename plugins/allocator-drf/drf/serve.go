package drf

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// Offers alone starve large work: each task that ends frees too little for it, and smaller tasks take that. So if a role is below its fair
// share, the allocator plans its request on agents, and keeps what becomes free there. Kept room isn't available for offers. It counts for
// quotas, but not in the order of shares, so a request for more than the fair share can be offered the rest; see offerRest.
//
// Before a cycle sees what has become free, all kept room is released and kept anew, in the order of the requests.

// serveIfDue serves the requests if a cycle is about to offer what they may need, or if it's time. It returns up to most proposals for them.
func (a *Allocator) serveIfDue(now time.Time, most int) ([]allocator.Allocation, error) {
	q := &a.requests
	if q.due.IsZero() && len(q.ready) == 0 {
		return nil, nil
	}
	if q.stale && a.cycle != nil || !now.Before(q.due) || now.Before(q.served) {
		if err := a.serve(now); err != nil {
			return nil, err
		}
	}
	n := min(most, len(q.ready))
	out := q.ready[:n:n]
	q.ready = q.ready[n:]
	return out, nil
}

// nextServe returns the earlier of at and the time when requests need attention. The zero time means never.
func (a *Allocator) nextServe(now, at time.Time) time.Time {
	switch q := &a.requests; {
	case len(q.ready) > 0:
		return now
	case !q.due.IsZero() && (at.IsZero() || q.due.Before(at)):
		return q.due
	default:
		return at
	}
}

func (a *Allocator) serve(now time.Time) error {
	q := &a.requests
	q.stale, q.served, q.due = false, now, time.Time{}
	a.judge(now)
	if len(q.all) > 0 {
		a.divide(now)
	}
	a.unkeepAll()
	slices.SortStableFunc(q.all, compareRequests)
	for _, r := range q.all {
		if err := a.offerAgain(now, r); err != nil {
			return err
		}
	}
	promised := make(map[*agent]vector)
	for _, r := range q.all {
		if a.admit(now, r) && a.replan(now, r, promised) {
			if err := a.gather(now, r, promised); err != nil {
				return err
			}
		}
	}
	a.markReleased()
	if len(q.all) > 0 || len(q.trials) > 0 || len(q.pauses) > 0 {
		q.due = now.Add(a.settings.interval)
	}
	return nil
}

// compareRequests puts pinned requests first, then the others that are in line, and then the rest by how little of their share they use.
func compareRequests(x, y *request) int {
	switch {
	case x.pinned != y.pinned && x.pinned:
		return -1
	case x.pinned != y.pinned:
		return 1
	case x.ticket != y.ticket:
		return cmp.Compare(x.ticket-1, y.ticket-1) // 0 wraps around, and comes last
	default:
		return cmp.Or(cmp.Compare(x.usedShare(), y.usedShare()), x.since.Compare(y.since))
	}
}

// admit reports whether room may be kept for a request. If not, the request's state says why.
func (a *Allocator) admit(now time.Time, r *request) bool {
	if r.pieces == nil && !now.Before(r.retryAt) {
		r.resolve(a.names) // an agent may have brought a new resource
	}
	switch c := r.client; {
	case r.state == requestOffered:
		r.pinned, r.claims = false, nil
	case r.state == requestImpossible && now.Before(r.retryAt):
	case !c.wants():
		a.abandon(now, r)
		r.state = requestInactive
	case r.pieces == nil || r.exceedsLimit():
		a.dismiss(r, requestImpossible)
		r.retryAt = now.Add(a.settings.interval)
	case r.pinned: // taking back has its own pauses; see judgeRecall
		return true
	case a.backsOff(now, r):
	case a.tree.root.each(func(other *client) bool { return other.framework == c.framework }):
		a.dismiss(r, requestUnopposed)
	case r.hasItsShare():
		a.dismiss(r, requestOverShare)
	default:
		return true
	}
	return false
}

// dismiss takes a request out of the line.
func (a *Allocator) dismiss(r *request, state requestState) {
	a.unkeep(r)
	r.state, r.ticket, r.claims, r.pinned, r.attempt = state, 0, nil, false, attempt{}
}

// exceedsLimit reports whether the request is larger than a quota limit of its role.
func (r *request) exceedsLimit() bool {
	for q := r.client.node.quota; q != nil; q = q.parent {
		if slices.ContainsFunc(q.limits, func(l limit) bool { return r.sum.get(l.name) > l.amount }) {
			return true
		}
	}
	return false
}

// exceedsShare reports whether the request needs more than is left of its role's fair share. No room may be kept for it.
func (r *request) exceedsShare() bool { return !r.sum.beyond(r.shareLeft()).isZero() }

// hasItsShare reports whether the role has its fair share of one of the request's resources.
func (r *request) hasItsShare() bool {
	for name, left := range r.shareLeft() {
		if left == 0 && r.sum[name] > 0 {
			return true
		}
	}
	return false
}

// replan makes a new plan once in an interval, or if an agent of the plan has gone. It reports whether the request has a plan.
func (a *Allocator) replan(now time.Time, r *request, promised map[*agent]vector) bool {
	broken := slices.ContainsFunc(r.claims, func(c *claim) bool {
		suitable, known := a.suits(now, r.client, c.agent)
		return known && !suitable
	})
	if broken {
		r.claims, r.pinned, r.retryAt = slices.DeleteFunc(r.claims, func(c *claim) bool { return c.agent.gone }), false, time.Time{}
	}
	if r.pinned || r.ticket != 0 && now.Before(r.retryAt) {
		return true
	}
	if r.state == requestNew && now.Before(r.retryAt) {
		return false
	}
	p := planner{Allocator: a, now: now, request: r, promised: promised}
	claims, fits := p.plan()
	outdated := r.retryAt.IsZero()
	r.retryAt = now.Add(a.settings.interval)
	switch {
	case fits:
		r.claims = claims
	case !p.tired:
		a.dismiss(r, requestImpossible)
	case outdated || r.ticket == 0:
		a.dismiss(r, requestNew)
	}
	return len(r.claims) > 0
}
