package drf

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

const (
	// assumeAfter is how long a framework without requests must seem to need its guarantee before tasks are named. That gives it time to
	// send a request, or to decline an offer.
	assumeAfter = 2 * time.Second
	// leastRecallPause is how long nothing is taken back for a tenant that hasn't used what it asked for. It doubles each time, up to maxPause.
	leastRecallPause = time.Minute
)

// owner is a client that waits for resources that its role is guaranteed.
type owner struct {
	client  *client
	request *request  // nil if its framework has never sent one
	since   time.Time // when it began to wait
	due     time.Time // the first deadline of its victims, or when a notice would be over
	certain time.Time // no further tasks are named before that

	need    vector // of unreserved resources
	surplus vector // how much more than its guarantee it could get without taking anything back
	sites   []*site
	own     []*victim // its own offers, which count as free for it
	victims []*victim
	until   time.Time // the last deadline of the victims
}

// findOwners returns the clients that may need resources back. The one whose notice is over first comes first, so
// that it gets what becomes free first.
func (a *Allocator) findOwners(now time.Time, previous []*owner) (owners []*owner) {
	if !a.quotas.lends {
		return nil
	}
	for _, r := range a.requests.all {
		if a.mayRecall(now, r) {
			owners = append(owners, &owner{client: r.client, request: r, since: r.since})
		}
	}
	before := make(map[*client]owner, len(previous))
	for _, o := range previous {
		before[o.client] = *o
	}
	a.tree.walk(a.tree.root, a.quotas.unmet, func(c *client) bool {
		if !c.framework.requested && !c.isContent() {
			o := &owner{client: c, since: cmp.Or(before[c].since, now)}
			o.certain = o.since.Add(assumeAfter)
			owners = append(owners, o)
		}
		return true
	})
	if len(owners) > 0 { // owners come before all other requests
		a.unkeepAll()
		a.requests.stale, a.requests.due = true, now
	}
	for _, o := range owners {
		o.due = cmp.Or(before[o.client].due, now.Add(a.terms.notice(o.client.role)))
	}
	slices.SortFunc(owners, func(x, y *owner) int {
		return cmp.Or(
			x.due.Compare(y.due), before[x.client].until.Compare(before[y.client].until),
			x.since.Compare(y.since), cmp.Compare(x.client.number, y.client.number),
		)
	})
	return owners
}

// noteDeadline notes the deadline of one of the owner's victims.
func (o *owner) noteDeadline(deadline time.Time) {
	if o.until.IsZero() || deadline.Before(o.due) {
		o.due = deadline
	}
	if deadline.After(o.until) {
		o.until = deadline
	}
}

// mayRecall reports whether resources may be taken back for a request.
func (a *Allocator) mayRecall(now time.Time, r *request) bool {
	c := r.client
	justServed := r.state == requestOffered || r.state == requestNew && now.Before(r.retryAt)
	if justServed || r.pieces == nil || !c.wants() || now.Before(a.lending.pauses[c.tenant()].until) {
		return false
	}
	role := c.node.parent.parent
	for name, amount := range r.sum {
		unsettled := role.alloc.get(name) > role.occupied.get(name) || a.tree.root.kept.get(name) > 0 // these count as consumed
		if amount > 0 && c.node.quota.guarantees(name) && (unsettled || c.node.quota.wanted(name) > 0) {
			return true
		}
	}
	return false
}

// guarantees reports whether the role or one of its ancestors has a guarantee for the resource.
func (q *quota) guarantees(name int) bool {
	return q != nil && (q.guarantee.get(name) > 0 || q.parent.guarantees(name))
}

// recallPause is the time in which nothing is taken back for a tenant.
type recallPause struct {
	until  time.Time
	length time.Duration
}

// judgeRecall notes whether an owner has used the room that it was offered.
func (a *Allocator) judgeRecall(now time.Time, t tenant, used bool) {
	if used {
		delete(a.lending.pauses, t)
		return
	}
	maps.DeleteFunc(a.lending.pauses, func(_ tenant, p recallPause) bool { return now.Sub(p.until) > 2*maxPause })
	length := min(max(2*a.lending.pauses[t].length, leastRecallPause), maxPause)
	a.lending.pauses[t] = recallPause{until: now.Add(length), length: length}
}

// assumeNeed gives an owner without a request the unmet part of its guarantee as its need. It returns false if there is none, or if no
// task could start on it for lack of cpus or mem.
func (d *draft) assumeNeed(o *owner) bool {
	one := o.client.node.quota
	for name := range d.quotas.required {
		o.need.add(name, one.wanted(name))
	}
	for _, name := range [...]int{cpus, mem} {
		if room, _ := d.quotas.room(one, "", name); room == 0 && one.guarantees(name) && o.need.get(name) == 0 {
			return false
		}
	}
	return !d.whole(o.need).isZero()
}

// contentment is the state of a client when it last left an offer unused.
type contentment struct {
	known      bool
	generation uint64
	launched   int64
}

func (c *client) contentment() contentment {
	now := contentment{known: true, generation: c.generation}
	for _, amount := range c.launched {
		now.launched += amount
	}
	return now
}

// isContent reports whether the client has left an offer unused since it last subscribed, revived or launched a task.
func (c *client) isContent() bool { return c.content == c.contentment() }

// noteDeclined notes that a client has declined a whole offer. It doesn't count if the offer had less of a missing resource than the
// average borrowing task: a busy cluster always has leftovers, and taking back would get the client more.
func (a *Allocator) noteDeclined(c *client, offer resource.Resources) {
	if c.node.quota != nil && a.lacksEssentials(c.node.quota, offer) {
		return
	}
	if s := &a.lending; s.tasks > 0 && !c.framework.requested {
		for name, borrowed := range s.borrowed {
			if int64(offer.Amount(a.names.list[name])) < min(c.node.quota.wanted(name), borrowed/int64(s.tasks)) {
				return
			}
		}
	}
	c.content = c.contentment()
}

// lacksEssentials reports whether an offer has no cpus or no mem, although the role could have some. No task can start
// on such an offer, so declining it says nothing about what a framework needs.
func (a *Allocator) lacksEssentials(one *quota, offer resource.Resources) bool {
	for _, name := range [...]int{cpus, mem} {
		if offer.Amount(a.names.list[name]) > 0 || a.tree.total.get(name) == 0 {
			continue
		}
		if room, _ := a.quotas.room(one, "", name); room > 0 || one.wanted(name) > 0 {
			return true
		}
	}
	return false
}
