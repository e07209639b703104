package request

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// allocationProgress tracks how much of an assignment's need is offered, set aside or still missing while its request is served.
type allocationProgress struct {
	*Assignment
	want    vector.Vector // the need, minus the role's free reservations, which other roles can't take anyway
	free    vector.Vector // the agent's unreserved free resources that no earlier request needs
	offered vector.Vector // what the client has in outstanding offers
	taken   vector.Vector // the part of free that is set aside for the request
}

// missing returns what is neither offered nor set aside yet.
func (pr *allocationProgress) missing() vector.Vector {
	return pr.want.Beyond(pr.offered).Beyond(pr.taken)
}

// collect makes offers for a request if all of it fits. Otherwise, it sets aside as much as the fair share and the quotas allow.
// It adds the amounts that are still missing to the given map, so that later requests don't count on the same resources.
func (q *Queue) collect(now time.Time, r *Request, ahead map[*cluster.Agent]vector.Vector) error {
	if r.position == 0 {
		q.lastPosition++
		r.position, r.attempt = q.lastPosition, attempt{began: now, grew: now, launched: slices.Clone(r.Client.Launched)}
	}
	r.attempt.fitted = r.attempt.fitted || !r.exceedsShare()
	parts := q.progressOf(r, r.assignments, ahead)
	share, allowed := r.shareLeft(), q.quotaLeft(r)
	missing := q.distribute(parts, allowed)
	if missing.IsZero() {
		q.topUp(parts, allowed.AtMost(share))
		return q.offerRoom(now, r, parts)
	}
	if lent, err := q.offerByBorrowing(now, r, parts, allowed); lent || err != nil {
		r.State = keeping
		return err
	}
	missing = q.distribute(parts, allowed.AtMost(share))
	kept := q.topUp(parts, allowed.AtMost(share))
	guaranteed := r.isGuaranteed()
	for _, pr := range parts {
		ahead[pr.Agent] = ahead[pr.Agent].Plus(pr.missing())
		if err := q.keepOrOffer(now, r, pr, guaranteed); err != nil {
			return err
		}
	}
	r.State = keeping
	for name, left := range q.cluster.Names.WholeGPUs(share.Beyond(kept)) {
		if left == 0 && missing.Get(name) > 0 && !r.pinned {
			r.State = atShare
		}
	}
	if q.trackAttempt(now, r, kept); r.State == atShare {
		return q.offerRest(now, r, parts)
	}
	return nil
}

// keepOrOffer either keeps or offers the resources that were set aside for r on an agent. A role may use its guarantee as it likes,
// so keepOrOffer tries to offer them if r is within the guarantee and they're enough for one of r's pieces. Otherwise it keeps them.
func (q *Queue) keepOrOffer(now time.Time, r *Request, pr *allocationProgress, guaranteed bool) error {
	if guaranteed && pr.holdsPiece(r) {
		if offered, err := q.offerTaken(now, r, pr); offered || err != nil {
			return err
		}
	}
	if err := q.keep(r.Client, pr); err != nil {
		return fmt.Errorf("keep resources on agent %s: %w", pr.Agent.ID, err)
	}
	return nil
}

func (q *Queue) progressOf(r *Request, plan []*Assignment, ahead map[*cluster.Agent]vector.Vector) []*allocationProgress {
	parts := make([]*allocationProgress, len(plan))
	for i, c := range plan {
		free := c.Agent.Available()
		parts[i] = &allocationProgress{
			Assignment: c, want: c.Need.Beyond(q.cluster.AmountsFor(r.Client, free.Reserved())),
			free:    q.cluster.AmountsFor(r.Client, free.Unreserved()).Beyond(ahead[c.Agent]),
			offered: q.cluster.OfferedTo(r.Client, c.Agent).Beyond(c.Agent.BorrowedOffersOf(r.Client)),
		}
	}
	return parts
}

// quotaLeft returns how much more of each requested resource the role may get under the quotas.
func (q *Queue) quotaLeft(r *Request) vector.Vector {
	left := make(vector.Vector, len(r.Sum))
	for name := range left {
		left[name], _ = q.cluster.Quotas.Room(r.Client.Node.Quota, "", name)
	}
	return left
}

// distribute sets aside what each assignment needs on top of its outstanding offers, within a budget. It returns what is still missing.
func (q *Queue) distribute(parts []*allocationProgress, budget vector.Vector) (missing vector.Vector) {
	for _, pr := range parts {
		pr.taken = q.cluster.Names.WholeGPUs(pr.want.Beyond(pr.offered).AtMost(pr.free).AtMost(budget))
		budget = budget.Beyond(pr.taken)
		missing.AddAll(pr.missing(), 1)
	}
	return missing
}

// topUp uses the rest of the budget to set aside more resources, and returns the total set aside. Outstanding offers
// may already cover a need, but the framework could be about to decline them, so topUp covers that need a second time.
func (q *Queue) topUp(parts []*allocationProgress, budget vector.Vector) (taken vector.Vector) {
	for _, pr := range parts {
		taken.AddAll(pr.taken, 1)
	}
	for _, pr := range parts {
		more := q.cluster.Names.WholeGPUs(pr.want.AtMost(pr.free).Beyond(pr.taken).AtMost(budget.Beyond(taken)))
		pr.taken.AddAll(more, 1)
		taken.AddAll(more, 1)
	}
	return taken
}

// keep excludes the resources that were set aside on an agent from ordinary offers. It also withholds ports for the request.
func (q *Queue) keep(c *cluster.Client, pr *allocationProgress) error {
	if pr.taken.IsZero() {
		return nil
	}
	ag := pr.Agent
	kept, err := q.cluster.Names.Cut(ag.Available().Unreserved(), pr.taken)
	if err == nil && pr.Ports > 0 {
		kept, err = kept.Add(cluster.HighestPorts(cluster.PortsIn(ag.Available()), min(pr.Ports, max(cluster.CountPorts(ag.Total)/4, 1))))
	}
	if err != nil {
		return err
	}
	all, err := ag.Kept.Add(kept)
	if err != nil {
		return err
	}
	pr.kept, ag.Kept, ag.Fresh = kept, all, false
	q.countKept(c, pr.Assignment, 1)
	return nil
}

// release frees the resources that are set aside for a request. The request's plan doesn't change.
func (q *Queue) release(r *Request) {
	for _, c := range slices.Concat(r.assignments, r.offeredPlan) {
		if c.kept.IsEmpty() {
			continue
		}
		ag := c.Agent
		if _, noted := q.changed[ag]; !noted {
			q.changed[ag] = ag.Kept
		}
		q.countKept(r.Client, c, -1)
		c.kept, ag.Kept, ag.Fresh = resource.Resources{}, ag.Kept.Minus(c.kept), false
	}
}

// ReleaseAll frees the resources that are set aside for all requests. They stay free until the requests are served again.
func (q *Queue) ReleaseAll() {
	for _, r := range q.All {
		q.release(r)
	}
}

func (q *Queue) countKept(c *cluster.Client, cl *Assignment, sign int64) {
	q.scratch.Reset()
	q.scratch.Scalars(q.cluster.Names, cl.kept)
	for n := c.Node; n != nil; n = n.Parent {
		n.Kept.AddAll(q.scratch, sign)
	}
	if !q.cluster.Quotas.IsEmpty() {
		q.cluster.Quotas.CountUse(q.cluster.Names, &cl.Agent.Agent, &cl.Agent.Spare, c.Node.Quota, cl.kept, sign)
	}
}

// markReleased schedules new offers for each agent where some resources are no longer set aside.
func (q *Queue) markReleased() {
	var released []*cluster.Agent
	for ag, before := range q.changed {
		if !ag.Gone && !ag.Kept.Contains(before) {
			released = append(released, ag)
		}
	}
	clear(q.changed)
	slices.SortFunc(released, func(x, y *cluster.Agent) int { return x.Index - y.Index }) // for a reproducible order
	for _, ag := range released {
		q.cluster.Returned(ag, false)
	}
	if len(released) > 0 {
		q.cluster.ReleaseHeld()
	}
}
