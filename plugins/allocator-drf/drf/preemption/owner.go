package preemption

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/request"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
	"github.com/mezzo-cluster/mezzo/sdk/allocator"
)

const (
	// assumeAfter delays preemption for a framework that is below its guarantee but sends no requests. The delay gives
	// the framework time to send a request or to decline an offer.
	assumeAfter = 2 * time.Second
)

// Owner is a client that is waiting for resources within its role's guarantee.
type Owner struct {
	Client    *cluster.Client
	request   *request.Request // nil if the framework sends no requests
	since     time.Time        // when the owner began to wait
	due       time.Time        // the victims' earliest deadline; without victims, the deadline that a new notice would have
	notBefore time.Time        // no more tasks get a notice before this time; see assumeAfter

	need       vector.Vector // the unreserved resources that the owner needs
	surplus    vector.Vector // how much the owner could get beyond its guarantee without any preemption
	candidates []*candidate
	own        []*victim // the owner's outstanding offers, which count as free
	victims    []*victim
	Until      time.Time // the last deadline of the victims
}

// findOwners returns the clients that may need resources back. They are sorted by their earliest preemption deadline, so
// that the first resources to become free go to the owner whose preempted tasks end first.
func (p *Preemptor) findOwners(now time.Time, previous []*Owner) (owners []*Owner) {
	if !p.cluster.Quotas.Lends {
		return nil
	}
	for _, r := range p.requests.All {
		if p.mayPreempt(now, r) {
			owners = append(owners, &Owner{Client: r.Client, request: r, since: r.Since})
		}
	}
	before := make(map[*cluster.Client]Owner, len(previous))
	for _, o := range previous {
		before[o.Client] = *o
	}
	p.cluster.Tree.Walk(p.cluster.Tree.Root, p.cluster.BelowGuarantee, func(c *cluster.Client) bool {
		if !c.Framework.Requested && !c.HasDeclined() {
			o := &Owner{Client: c, since: cmp.Or(before[c].since, now)}
			o.notBefore = o.since.Add(assumeAfter)
			owners = append(owners, o)
		}
		return true
	})
	if len(owners) > 0 { // guarantees take priority, so release the resources set aside for requests
		p.requests.ReleaseAll()
		p.requests.Stale, p.requests.Due = true, now
	}
	for _, o := range owners {
		o.due = cmp.Or(before[o.Client].due, now.Add(p.cluster.Terms.Notice(o.Client.Role)))
	}
	slices.SortFunc(owners, func(x, y *Owner) int {
		return cmp.Or(
			x.due.Compare(y.due), before[x.Client].Until.Compare(before[y.Client].Until),
			x.since.Compare(y.since), cmp.Compare(x.Client.Number, y.Client.Number),
		)
	})
	return owners
}

func (o *Owner) noteDeadline(deadline time.Time) {
	if o.Until.IsZero() || deadline.Before(o.due) {
		o.due = deadline
	}
	if deadline.After(o.Until) {
		o.Until = deadline
	}
}

func (p *Preemptor) mayPreempt(now time.Time, r *request.Request) bool {
	c := r.Client
	if r.JustServed(now) || r.Pieces == nil || !c.Wants() || now.Before(p.requests.PreemptionPausedUntil(r)) {
		return false
	}
	role := c.Node.Parent.Parent
	for name, amount := range r.Sum {
		// Quotas count offers and set-aside resources as consumed. While any exist, a guarantee that looks met may not really be met.
		unsettled := role.Alloc.Get(name) > role.Occupied.Get(name) || p.cluster.Tree.Root.Kept.Get(name) > 0
		if amount > 0 && c.Node.Quota.HasGuarantee(name) && (unsettled || c.Node.Quota.Unmet(name) > 0) {
			return true
		}
	}
	return false
}

// assumeNeed estimates the need of an owner that has no request: the unmet part of its guarantee. It returns false if
// the guarantee is met, or if quotas leave the role without the cpus or mem to start a task.
func (sim *simulation) assumeNeed(o *Owner) bool {
	one := o.Client.Node.Quota
	for name := range sim.cluster.Quotas.Required {
		o.need.Add(name, one.Unmet(name))
	}
	for _, name := range [...]int{vector.CPUs, vector.Mem} {
		if room, _ := sim.cluster.Quotas.Room(one, "", name); room == 0 && one.HasGuarantee(name) && o.need.Get(name) == 0 {
			return false
		}
	}
	return !sim.cluster.Names.WholeGPUs(o.need).IsZero()
}

// ReasonTakingBack means that borrowers have been asked to give back what a request needs.
const ReasonTakingBack allocator.ReasonCode = "taking_back"

// Describe says what is being taken back for a request, or why nothing is.
func (p *Preemptor) Describe(now time.Time, r *request.Request, w *allocator.Waiter) {
	i := slices.IndexFunc(p.Owners, func(o *Owner) bool { return o.request == r })
	if i >= 0 && !p.Owners[i].Until.IsZero() {
		w.Code, w.Until = ReasonTakingBack, p.Owners[i].Until
		w.Text = "Borrowed resources are being taken back for the request."
	} else if left := p.requests.PreemptionPausedUntil(r).Sub(now); left > 0 {
		w.Text += fmt.Sprintf(" An earlier request didn't use its resources, so nothing is taken back for another %s.", left.Round(time.Second))
	} else if i < 0 && p.mayPreempt(now, r) && p.cluster.Quotas.HasLent(r.Client.Node.Quota) {
		const inVain = "Nothing is taken back, because the guarantee wouldn't have room for the request even then. Try fewer or smaller tasks."
		if r.State == request.Uncontended {
			w.Text = inVain
		} else {
			w.Text += " " + inVain
		}
	}
}
