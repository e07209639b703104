// Package request sets resources aside for requests. It decides for which requests, on which agents, and when to offer the resources.
// A request is what a client waits for: a list of pieces, such as the tasks of a gang, that must all fit at once.
//
// With offers alone, large tasks would starve, because small tasks take resources as soon as they're freed. So if a role is below its fair
// share, the Queue picks agents for its request (plan.go), sets aside what becomes free there (keep.go), and makes the offer when all
// pieces fit (handover.go). What is set aside is called "kept room". It counts toward quotas, but doesn't affect the order of offers.
// A tenant that wastes kept room has to back off (backoff.go). Before a cycle sees newly freed resources, the Queue releases all kept
// room and reassigns it, in the order of the requests.
//
// The package may import offer, cluster, quota and vector.
package request

import (
	"cmp"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/offer"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/quota"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// Queue holds all current requests, along with the launch checks and back-offs left by earlier requests.
type Queue struct {
	cluster *cluster.State
	offers  *offer.Offerer

	byClient       map[*cluster.Client]*Request
	All            []*Request
	lastPosition   uint64
	Stale          bool      // true if there have been updates since the requests were last served
	served         time.Time // when the requests were last served
	Updated        time.Time // the time of the latest update
	Due            time.Time // when to serve the requests even if no cycle runs, or zero
	SharesComputed time.Time // when the fair shares were computed; zero if they are out of date
	// changed holds, by agent, the resources that were set aside there before the current recomputation began.
	changed map[*cluster.Agent]resource.Resources
	ready   []allocator.Allocation // proposals that Allocate hasn't returned yet
	checks  []*launchCheck
	pauses  map[pauseKey]time.Time // when each back-off ends

	preemptionPauses map[cluster.Tenant]preemptionPause
	backlogs         map[string]*backlog // by principal

	scratch vector.Vector // reused by countKept, so that it allocates nothing
}

// NewQueue returns an empty queue. It uses the Offerer to find other resources to offer along with the requested ones.
func NewQueue(c *cluster.State, offers *offer.Offerer) *Queue {
	return &Queue{
		cluster: c, offers: offers, byClient: map[*cluster.Client]*Request{}, backlogs: map[string]*backlog{},
		changed: map[*cluster.Agent]resource.Resources{},
		pauses:  map[pauseKey]time.Time{}, preemptionPauses: map[cluster.Tenant]preemptionPause{},
	}
}

// Reset forgets all requests. Tenants that are backing off still have to wait.
func (q *Queue) Reset() {
	empty := NewQueue(q.cluster, q.offers)
	empty.pauses, empty.preemptionPauses = q.pauses, q.preemptionPauses
	*q = *empty
}

// wake makes the queue serve its requests again as soon as PromptInterval allows.
func (q *Queue) wake() {
	q.Stale, q.Due = true, q.served.Add(cluster.PromptInterval)
}

// ServeIfDue serves the requests if they are due, or if a cycle is about to offer resources that they may need. It
// returns at most the given number of proposals.
func (q *Queue) ServeIfDue(now time.Time, most int) ([]allocator.Allocation, error) {
	if q.Due.IsZero() && len(q.ready) == 0 {
		return nil, nil
	}
	if q.Stale && q.offers.InCycle() || !now.Before(q.Due) || now.Before(q.served) {
		if err := q.serve(now); err != nil {
			return nil, err
		}
	}
	n := min(most, len(q.ready))
	out := q.ready[:n:n]
	q.ready = q.ready[n:]
	return out, nil
}

// Next returns the time when the requests next need to be served, or the given time if that's earlier. The zero time means never.
func (q *Queue) Next(now, at time.Time) time.Time {
	switch {
	case len(q.ready) > 0:
		return now
	case !q.Due.IsZero() && (at.IsZero() || q.Due.Before(at)):
		return q.Due
	default:
		return at
	}
}

func (q *Queue) serve(now time.Time) error {
	q.Stale, q.served, q.Due = false, now, time.Time{}
	q.runChecks(now)
	if len(q.All) > 0 {
		q.UpdateFairShares(now)
	}
	q.ReleaseAll()
	slices.SortStableFunc(q.All, compareRequests)
	for _, r := range q.All {
		if err := q.offerAgain(now, r); err != nil {
			return err
		}
	}
	ahead := make(map[*cluster.Agent]vector.Vector)
	for _, r := range q.All {
		if q.admit(now, r) && q.replan(now, r, ahead) {
			if err := q.collect(now, r, ahead); err != nil {
				return err
			}
		}
	}
	q.markReleased()
	if len(q.All) > 0 || len(q.checks) > 0 || len(q.pauses) > 0 {
		q.Due = now.Add(q.cluster.Interval)
	}
	return nil
}

// compareRequests puts first the requests whose plans were pinned by preemption, and then those that are already in line.
// The rest are sorted by how much of its fair share each role uses, lowest first.
func compareRequests(x, y *Request) int {
	switch {
	case x.pinned != y.pinned && x.pinned:
		return -1
	case x.pinned != y.pinned:
		return 1
	case x.position != y.position:
		return cmp.Compare(x.position-1, y.position-1) // position 0 (not in line) wraps around, so it sorts last
	default:
		return cmp.Or(cmp.Compare(x.usedShare(), y.usedShare()), x.Since.Compare(y.Since))
	}
}

// admit reports whether resources may be set aside for a request. If not, the request's state says why.
func (q *Queue) admit(now time.Time, r *Request) bool {
	if r.Pieces == nil && !now.Before(r.retryAt) {
		r.resolve(q.cluster.Names) // try again, because an agent may now have a resource that was unknown before
	}
	switch c := r.Client; {
	case r.State == offered:
		r.pinned, r.assignments = false, nil
	case r.State == inadmissible && now.Before(r.retryAt):
	case !c.Wants():
		q.abandon(now, r)
		r.State = inactive
	case r.Pieces == nil || r.exceedsLimit():
		q.dequeue(r, inadmissible)
		r.retryAt = now.Add(q.cluster.Interval)
	case r.pinned: // preemption chose this plan and has a separate back-off (see updatePreemptionPause), so skip the checks below
		return true
	case q.backsOff(now, r):
	case q.cluster.Tree.Root.Each(func(other *cluster.Client) bool { return other.Framework == c.Framework }):
		q.dequeue(r, Uncontended)
	case r.hasItsShare():
		q.dequeue(r, overShare)
	default:
		return true
	}
	return false
}

func (q *Queue) dequeue(r *Request, state state) {
	q.release(r)
	r.State, r.position, r.assignments, r.pinned, r.attempt = state, 0, nil, false, attempt{}
}

func (r *Request) exceedsLimit() bool {
	for q := r.Client.Node.Quota; q != nil; q = q.Parent {
		if slices.ContainsFunc(q.Limits, func(l quota.Limit) bool { return r.Sum.Get(l.Name) > l.Amount }) {
			return true
		}
	}
	return false
}

// exceedsShare reports whether the request needs more than is left of its role's fair share. The caller must first
// release the resources that are set aside for the request.
func (r *Request) exceedsShare() bool { return !r.Sum.Beyond(r.shareLeft()).IsZero() }

// hasItsShare reports whether the role has used up its fair share of any resource that the request needs.
func (r *Request) hasItsShare() bool {
	for name, left := range r.shareLeft() {
		if left == 0 && r.Sum[name] > 0 {
			return true
		}
	}
	return false
}

// replan makes a new plan once per interval, or sooner if a planned agent has become unsuitable. It reports whether there is a plan.
func (q *Queue) replan(now time.Time, r *Request, ahead map[*cluster.Agent]vector.Vector) bool {
	broken := slices.ContainsFunc(r.assignments, func(c *Assignment) bool {
		suitable, known := q.cluster.Suits(now, r.Client, c.Agent)
		return known && !suitable
	})
	if broken {
		r.assignments = slices.DeleteFunc(r.assignments, func(c *Assignment) bool { return c.Agent.Gone })
		r.pinned, r.retryAt = false, time.Time{}
	}
	if r.pinned || r.position != 0 && now.Before(r.retryAt) {
		return true
	}
	if r.State == pending && now.Before(r.retryAt) {
		return false
	}
	p := planner{Queue: q, now: now, request: r, ahead: ahead}
	plan, fits := p.plan()
	outdated := r.retryAt.IsZero()
	r.retryAt = now.Add(q.cluster.Interval)
	switch {
	case fits:
		r.assignments = plan
	case !p.throttled:
		q.dequeue(r, inadmissible)
	case outdated || r.position == 0:
		q.dequeue(r, pending)
	}
	return len(r.assignments) > 0
}

// UpdateFairShares recomputes the fair shares, at most once per interval.
func (q *Queue) UpdateFairShares(now time.Time) {
	if now.Sub(q.SharesComputed).Abs() < q.cluster.Interval {
		return
	}
	q.SharesComputed = now
	q.cluster.Tree.Divide(q.cluster.Quotas, q.addDemand)
}

// addDemand adds the client's demand to a sum. A client that wants offers counts as demanding the whole cluster's
// supply of each resource that it uses or requests.
func (q *Queue) addDemand(c *cluster.Client, demand *vector.Vector) {
	r := q.byClient[c]
	for name, all := range q.cluster.Tree.Total {
		amount := c.Occupied.Get(name)
		if c.Wants() && (amount > 0 || r != nil && r.Sum.Get(name) > 0) {
			amount = all
		}
		demand.Add(name, amount)
	}
}

// shareLeft returns how much more of each resource may be set aside for the request. The role and its ancestors must stay
// within their fair shares, unless the role's guarantee allows more. The limit doesn't apply if preemption has pinned the
// request's plan, because a role that takes back guaranteed GPUs also needs CPUs to go with them.
func (r *Request) shareLeft() vector.Vector {
	left := make(vector.Vector, len(r.Sum))
	for name := range left {
		amount := int64(vector.Unlimited)
		for n := r.Client.Node.Parent; n.Parent != nil && !r.pinned; n = n.Parent {
			amount = min(amount, n.Fair.Get(name)-n.Occupied.Get(name)-n.Kept.Get(name))
		}
		if q := r.Client.Node.Quota; q != nil && q.Path == r.Client.Role {
			amount = max(amount, -q.Excess(name))
		}
		left[name] = max(amount, 0)
	}
	return left
}

// usedShare returns how much of its fair share the request's role occupies, as a fraction.
func (r *Request) usedShare() float64 {
	n := r.Client.Node.Parent
	return n.Occupied.FractionOf(n.Fair)
}
