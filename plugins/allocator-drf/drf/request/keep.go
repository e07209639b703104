package request

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// progress is how a claim stands while its request is served.
type progress struct {
	*Assignment
	want    vector.Vector // the need, less what is reserved for the role and free: other roles can't take that
	free    vector.Vector // unreserved, and not promised to another request
	offered vector.Vector // in outstanding offers
	taken   vector.Vector // the part of free that goes to the request
}

// missing returns what the claim still lacks.
func (s *progress) missing() vector.Vector { return s.want.Beyond(s.offered).Beyond(s.taken) }

// collect offers a request its room if all pieces fit, and otherwise keeps what it may. It adds what is still missing to promised.
func (q *Queue) collect(now time.Time, r *Request, promised map[*cluster.Agent]vector.Vector) error {
	if r.position == 0 {
		q.lastPosition++
		r.position, r.attempt = q.lastPosition, attempt{began: now, grew: now, launched: slices.Clone(r.Client.Launched)}
	}
	r.attempt.fitted = r.attempt.fitted || !r.exceedsShare()
	stakes := q.progressOf(r, r.assignments, promised)
	share, allowed := r.shareLeft(), q.quotaLeft(r)
	missing := q.distribute(stakes, allowed)
	if missing.IsZero() {
		q.topUp(stakes, allowed.AtMost(share))
		return q.offerRoom(now, r, stakes)
	}
	if lent, err := q.offerByBorrowing(now, r, stakes, allowed); lent || err != nil {
		r.State = keeping
		return err
	}
	missing = q.distribute(stakes, allowed.AtMost(share))
	kept := q.topUp(stakes, allowed.AtMost(share))
	guaranteed := r.isGuaranteed()
	for _, s := range stakes {
		promised[s.Agent] = promised[s.Agent].Plus(s.missing())
		if err := q.keepOrOffer(now, r, s, guaranteed); err != nil {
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
		return q.offerRest(now, r, stakes)
	}
	return nil
}

// keepOrOffer keeps what a stake has taken. But a role may use its guarantee as it likes, so it's first offered room that is enough for a piece.
func (q *Queue) keepOrOffer(now time.Time, r *Request, s *progress, guaranteed bool) error {
	if guaranteed && s.holdsPiece(r) {
		if offered, err := q.offerTaken(now, r, s); offered || err != nil {
			return err
		}
	}
	if err := q.keep(r.Client, s); err != nil {
		return fmt.Errorf("keep resources on agent %s: %w", s.Agent.ID, err)
	}
	return nil
}

func (q *Queue) progressOf(r *Request, claims []*Assignment, promised map[*cluster.Agent]vector.Vector) []*progress {
	stakes := make([]*progress, len(claims))
	for i, c := range claims {
		free := c.Agent.Available()
		stakes[i] = &progress{
			Assignment: c, want: c.Need.Beyond(q.cluster.AmountsFor(r.Client, free.Reserved())),
			free:    q.cluster.AmountsFor(r.Client, free.Unreserved()).Beyond(promised[c.Agent]),
			offered: q.cluster.OfferedTo(r.Client, c.Agent).Beyond(c.Agent.BorrowedOffersOf(r.Client)),
		}
	}
	return stakes
}

// quotaLeft returns how much more of the request's resources quotas allow its role.
func (q *Queue) quotaLeft(r *Request) vector.Vector {
	left := make(vector.Vector, len(r.Sum))
	for name := range left {
		left[name], _ = q.cluster.Quotas.Room(r.Client.Node.Quota, "", name)
	}
	return left
}

// distribute gives the stakes what their offers lack, within a budget. It returns what is still missing.
func (q *Queue) distribute(stakes []*progress, budget vector.Vector) (missing vector.Vector) {
	for _, s := range stakes {
		s.taken = q.cluster.Names.WholeGPUs(s.want.Beyond(s.offered).AtMost(s.free).AtMost(budget))
		budget = budget.Beyond(s.taken)
		missing.AddAll(s.missing(), 1)
	}
	return missing
}

// topUp uses the rest of a budget to stand in for offers, which the framework may be about to decline. It returns all that is taken.
func (q *Queue) topUp(stakes []*progress, budget vector.Vector) (taken vector.Vector) {
	for _, s := range stakes {
		taken.AddAll(s.taken, 1)
	}
	for _, s := range stakes {
		more := q.cluster.Names.WholeGPUs(s.want.AtMost(s.free).Beyond(s.taken).AtMost(budget.Beyond(taken)))
		s.taken.AddAll(more, 1)
		taken.AddAll(more, 1)
	}
	return taken
}

// keep withholds what a stake has taken from offers, along with the ports that its pieces need.
func (q *Queue) keep(c *cluster.Client, s *progress) error {
	if s.taken.IsZero() {
		return nil
	}
	ag := s.Agent
	kept, err := q.cluster.Names.Cut(ag.Available().Unreserved(), s.taken)
	if err == nil && s.Ports > 0 {
		kept, err = kept.Add(cluster.HighestPorts(cluster.PortsIn(ag.Available()), min(s.Ports, max(cluster.CountPorts(ag.Total)/4, 1))))
	}
	if err != nil {
		return err
	}
	all, err := ag.Kept.Add(kept)
	if err != nil {
		return err
	}
	s.kept, ag.Kept, ag.Fresh = kept, all, false
	q.countKept(c, s.Assignment, 1)
	return nil
}

// release releases what is kept for a request. Its plan stays.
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

// ReleaseAll releases all kept room until the requests are served again.
func (q *Queue) ReleaseAll() {
	for _, r := range q.All {
		q.release(r)
	}
}

func (q *Queue) countKept(c *cluster.Client, cl *Assignment, sign int64) {
	q.cluster.Scratch.Reset()
	q.cluster.Scratch.Scalars(q.cluster.Names, cl.kept)
	for n := c.Node; n != nil; n = n.Parent {
		n.Kept.AddAll(q.cluster.Scratch, sign)
	}
	if !q.cluster.Quotas.IsEmpty() {
		q.cluster.Quotas.CountUse(q.cluster.Names, &cl.Agent.Agent, &cl.Agent.Spare, c.Node.Quota, cl.kept, sign)
	}
}

// markReleased has the agents offered again on which less is kept than before.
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
