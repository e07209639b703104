package request

import (
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
)

// Kept room is idle. If it was kept for nothing, the tenant's requests keep nothing for twice as long. They still get ordinary offers.
// A request that was only too large for the fair share doesn't stop those that fit.

const (
	// useWithin is how long a framework has to launch tasks on the room that it was offered.
	useWithin = 10 * time.Second
	// leastAtShare is how long a request may stay at its fair share without getting more, unless it took longer to get there.
	leastAtShare = time.Minute
	// maxPause is the longest back-off.
	maxPause = 10 * time.Minute
)

// pauseScope says which of a tenant's requests back off.
type pauseScope int

const (
	allRequests   pauseScope = iota
	largeRequests            // those that exceed the fair share
)

type pauseKey struct {
	cluster.Tenant
	scope pauseScope
}

// pauseOf returns when the back-off that applies to a request ends, and its scope.
func (q *Queue) pauseOf(r *Request) (time.Time, pauseScope) {
	t := r.Client.Tenant()
	all, large := q.pauses[pauseKey{t, allRequests}], q.pauses[pauseKey{t, largeRequests}]
	if large.After(all) && r.exceedsShare() {
		return large, largeRequests
	}
	return all, allRequests
}

// attempt is the progress of a request since it got in line.
type attempt struct {
	began        time.Time
	launched     vector.Vector // client.launched at that time
	firstKept    time.Time     // when something was first kept, or zero
	mostKept     vector.Vector // the most that has been kept
	grew         time.Time     // when that last grew
	atShareSince time.Time     // since when it has been at its share without growing, or zero
	fitted       bool          // it has been within the fair share
}

// keptFor returns for how long room has been kept.
func (t *attempt) keptFor(now time.Time) time.Duration {
	if t.firstKept.IsZero() {
		return 0
	}
	return now.Sub(t.firstKept)
}

// launchCheck waits for a framework to use the room that it was given.
type launchCheck struct {
	client    *cluster.Client
	tenant    cluster.Tenant
	scope     pauseScope // of the back-off if it fails
	room      vector.Vector
	launched  vector.Vector // client.launched before
	deadline  time.Time
	keptFor   time.Duration
	offered   []*Assignment // nil if the request was withdrawn before it was offered its room
	preempted bool          // the room was offered to an owner
	finished  bool          // it has passed, or its deadline has
}

// passed reports whether the framework has launched tasks on at least half of the room. Both are measured by their dominant share of the
// cluster, so using a megabyte that was asked for doesn't make up for idle CPUs.
func (t *launchCheck) passed(total vector.Vector) bool {
	return t.client.Launched.Beyond(t.launched).AtMost(t.room).FractionOf(total) >= t.room.FractionOf(total)/2
}

// wasted returns for how long the room of a failed trial has been kept and offered.
func (t *launchCheck) wasted(now time.Time) time.Duration {
	if t.offered == nil {
		return t.keptFor
	}
	return t.keptFor + useWithin + now.Sub(t.deadline)
}

// trackAttempt notes how much is kept for a request, and gives up on one that has been at its share for too long.
func (q *Queue) trackAttempt(now time.Time, r *Request, kept vector.Vector) {
	t := &r.attempt
	if more := kept.Beyond(t.mostKept); !more.IsZero() {
		t.mostKept, t.grew, t.atShareSince = t.mostKept.Plus(more), now, time.Time{}
		if t.firstKept.IsZero() {
			t.firstKept = now
		}
	}
	switch {
	case r.State != atShare:
		t.atShareSince = time.Time{}
	case t.atShareSince.IsZero():
		t.atShareSince = now
	case now.Sub(t.atShareSince) >= max(leastAtShare, t.grew.Sub(t.began)):
		q.pause(now, pauseKey{r.Client.Tenant(), largeRequests}, t.keptFor(now))
		q.dequeue(r, backingOff)
	}
}

// awaitLaunch begins the trial of a request that has been offered its room.
func (q *Queue) awaitLaunch(now time.Time, r *Request) {
	t := q.startCheck(now, r, r.Sum, slices.Clone(r.Client.Launched))
	t.offered, t.preempted = r.assignments, r.pinned
	q.dequeue(r, offered)
}

// abandon releases the room of a request that its framework no longer waits for. The work may have started on ordinary offers.
func (q *Queue) abandon(now time.Time, r *Request) {
	if r.attempt.keptFor(now) >= q.cluster.Interval {
		if t := q.startCheck(now, r, r.attempt.mostKept, r.attempt.launched); !r.attempt.fitted {
			t.scope = largeRequests
		}
	}
	q.dequeue(r, pending)
}

func (q *Queue) startCheck(now time.Time, r *Request, room, launched vector.Vector) *launchCheck {
	t := &launchCheck{
		client: r.Client, tenant: r.Client.Tenant(), room: room, launched: launched, deadline: now.Add(useWithin), keptFor: r.attempt.keptFor(now),
	}
	q.checks = append(q.checks, t)
	return t
}

// runChecks ends the trials that are decided, and the pauses that are over. A trial that has failed goes on while the framework holds on to the
// room. Otherwise, the pause could be over before the offers are back, and a new request would get them again ahead of everybody.
func (q *Queue) runChecks(now time.Time) {
	maps.DeleteFunc(q.pauses, func(_ pauseKey, until time.Time) bool { return !now.Before(until) })
	q.checks = slices.DeleteFunc(q.checks, func(t *launchCheck) bool {
		passed := t.passed(q.cluster.Tree.Total)
		if !passed && now.Before(t.deadline) {
			return false
		}
		if !t.finished {
			q.finishCheck(now, t, passed)
		}
		if passed {
			return true
		}
		q.pause(now, pauseKey{t.tenant, t.scope}, t.wasted(now))
		return !slices.ContainsFunc(t.offered, func(c *Assignment) bool { return !q.cluster.OfferedTo(t.client, c.Agent).AtMost(c.Need).IsZero() })
	})
}

// finishCheck lets the request of a trial get in line again.
func (q *Queue) finishCheck(now time.Time, t *launchCheck, passed bool) {
	t.finished = true
	if r := q.byClient[t.client]; r != nil && r.State == offered {
		if r.State = pending; !r.retryAt.IsZero() { // the pieces haven't changed, but the framework may be about to withdraw them
			r.retryAt = now.Add(q.cluster.Interval)
		}
	}
	if t.preempted {
		q.updatePreemptionPause(now, t.tenant, passed)
	}
}

// pause makes a tenant back off, because room was kept for so long in vain. A pause of all requests includes what is left of one for
// the large ones, so taking turns with both kinds gains nothing.
func (q *Queue) pause(now time.Time, key pauseKey, keptFor time.Duration) {
	pauses, length := q.pauses, 2*keptFor
	if large := pauses[pauseKey{key.Tenant, largeRequests}]; key.scope == allRequests && large.After(now) {
		length += large.Sub(now)
	}
	if until := now.Add(min(length, maxPause)); until.After(pauses[key]) {
		pauses[key] = until
	}
}

// backsOff reports whether a pause applies to a request, and if so, takes it out of the line.
func (q *Queue) backsOff(now time.Time, r *Request) bool {
	until, scope := q.pauseOf(r)
	if !now.Before(until) {
		return false
	}
	if scope == largeRequests { // or a request could grow to avoid its trial
		q.abandon(now, r)
	}
	q.dequeue(r, backingOff)
	return true
}

// leastPreemptionPause is how long nothing is taken back for a tenant that hasn't used what it asked for. It doubles each time, up to maxPause.
const leastPreemptionPause = time.Minute

// preemptionPause is the time in which nothing is taken back for a tenant.
type preemptionPause struct {
	until  time.Time
	length time.Duration
}

// updatePreemptionPause notes whether an owner has used the room that it was offered.
func (q *Queue) updatePreemptionPause(now time.Time, t cluster.Tenant, used bool) {
	if used {
		delete(q.preemptionPauses, t)
		return
	}
	maps.DeleteFunc(q.preemptionPauses, func(_ cluster.Tenant, p preemptionPause) bool { return now.Sub(p.until) > 2*maxPause })
	length := min(max(2*q.preemptionPauses[t].length, leastPreemptionPause), maxPause)
	q.preemptionPauses[t] = preemptionPause{until: now.Add(length), length: length}
}

// PreemptionPausedUntil returns the time before which nothing is taken back for the request, because its tenant left resources unused.
func (q *Queue) PreemptionPausedUntil(r *Request) time.Time {
	return q.preemptionPauses[r.Client.Tenant()].until
}
