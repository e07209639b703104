package request

import (
	"maps"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/cluster"
	"github.com/mezzo-cluster/mezzo/plugins/allocator-drf/drf/vector"
)

// Resources that are set aside for a request sit idle, so a tenant that doesn't use them has to back off. During a back-off, the
// tenant still gets ordinary offers, but nothing is set aside for it. The back-off lasts twice as long as the resources were idle. If a
// request failed only because it exceeded the fair share, the back-off applies only to requests that exceed the fair share.

const (
	// useWithin is how long a framework has to launch tasks once it's offered the resources that it requested.
	useWithin = 10 * time.Second
	// leastAtShare is how long a request may stay stuck at its fair share before its tenant backs off. A request that
	// took longer than this to reach its share may stay stuck for as long as it took.
	leastAtShare = time.Minute
	maxPause     = 10 * time.Minute
)

type pauseScope int

const (
	allRequests   pauseScope = iota
	largeRequests            // requests that exceed the fair share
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

// attempt tracks a request's progress since it joined the queue.
type attempt struct {
	began        time.Time
	launched     vector.Vector // Client.Launched when the attempt began
	firstKept    time.Time     // when resources were first kept for the request, or zero
	mostKept     vector.Vector // the most that has been kept
	grew         time.Time     // when mostKept last grew
	atShareSince time.Time     // when the request reached its fair share and stopped growing, or zero
	fitted       bool          // is true once the request has fit within the fair share
}

func (t *attempt) keptFor(now time.Time) time.Duration {
	if t.firstKept.IsZero() {
		return 0
	}
	return now.Sub(t.firstKept)
}

// launchCheck checks whether a framework launches tasks on the resources that were set aside for its request (the room field).
type launchCheck struct {
	client    *cluster.Client
	tenant    cluster.Tenant
	scope     pauseScope // which requests back off if the check fails
	room      vector.Vector
	launched  vector.Vector // Client.Launched when the check began
	deadline  time.Time
	keptFor   time.Duration
	offered   []*Assignment // nil if the request was withdrawn before its resources were offered
	preempted bool          // the request belonged to a preemption.Owner, so tasks may have been preempted for it
	finished  bool          // the check has passed, or the deadline is over
}

// passed reports whether the framework has launched tasks on at least half of the resources set aside for it. Both amounts are
// measured by their dominant share of the cluster, so that using a little memory doesn't make up for leaving CPUs idle.
func (check *launchCheck) passed(total vector.Vector) bool {
	return check.client.Launched.Beyond(check.launched).AtMost(check.room).FractionOf(total) >= check.room.FractionOf(total)/2
}

// wasted returns how long the resources have been idle, first set aside and then on offer. Call it only for a check that has failed.
func (check *launchCheck) wasted(now time.Time) time.Duration {
	if check.offered == nil {
		return check.keptFor
	}
	return check.keptFor + useWithin + now.Sub(check.deadline)
}

// trackAttempt records how much has been set aside for a request. If that amount has been stuck at the fair share for too
// long, the request's tenant backs off.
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

// awaitLaunch starts a launchCheck after a framework has been offered the resources that it requested.
func (q *Queue) awaitLaunch(now time.Time, r *Request) {
	check := q.startCheck(now, r, r.Sum, slices.Clone(r.Client.Launched))
	check.offered, check.preempted = r.assignments, r.pinned
	q.dequeue(r, offered)
}

// abandon releases the resources set aside for a request when the framework stops waiting for them. If they were idle for at least
// an allocation interval, the tenant backs off, unless the framework launches its tasks anyway, for example on ordinary offers.
func (q *Queue) abandon(now time.Time, r *Request) {
	if r.attempt.keptFor(now) >= q.cluster.Interval {
		if check := q.startCheck(now, r, r.attempt.mostKept, r.attempt.launched); !r.attempt.fitted {
			check.scope = largeRequests
		}
	}
	q.dequeue(r, pending)
}

func (q *Queue) startCheck(now time.Time, r *Request, room, launched vector.Vector) *launchCheck {
	check := &launchCheck{
		client: r.Client, tenant: r.Client.Tenant(), room: room, launched: launched,
		deadline: now.Add(useWithin), keptFor: r.attempt.keptFor(now),
	}
	q.checks = append(q.checks, check)
	return check
}

// runChecks removes expired back-offs and ends the launch checks that have a result. A failed check stays open while the framework still
// holds the offers. Otherwise, the back-off could end before the offers are back, and a new request would get the same room again.
func (q *Queue) runChecks(now time.Time) {
	maps.DeleteFunc(q.pauses, func(_ pauseKey, until time.Time) bool { return !now.Before(until) })
	q.checks = slices.DeleteFunc(q.checks, func(check *launchCheck) bool {
		passed := check.passed(q.cluster.Tree.Total)
		if !passed && now.Before(check.deadline) {
			return false
		}
		if !check.finished {
			q.finishCheck(now, check, passed)
		}
		if passed {
			return true
		}
		q.pause(now, pauseKey{check.tenant, check.scope}, check.wasted(now))
		held := func(c *Assignment) bool { return !q.cluster.OfferedTo(check.client, c.Agent).AtMost(c.Need).IsZero() }
		return !slices.ContainsFunc(check.offered, held)
	})
}

// finishCheck lets the framework's request rejoin the queue. If tasks may have been preempted for it, the preemptionPause is updated.
func (q *Queue) finishCheck(now time.Time, check *launchCheck, passed bool) {
	check.finished = true
	if r := q.byClient[check.client]; r != nil && r.State == offered {
		if r.State = pending; !r.retryAt.IsZero() { // the framework hasn't changed the request, but may soon withdraw it, so delay the retry
			r.retryAt = now.Add(q.cluster.Interval)
		}
	}
	if check.preempted {
		q.updatePreemptionPause(now, check.tenant, passed)
	}
}

// pause makes a tenant back off for twice as long as its resources were idle. A back-off for all requests is extended by any
// time left on the back-off for large requests. That way, a tenant gains nothing by alternating between the two scopes.
func (q *Queue) pause(now time.Time, key pauseKey, keptFor time.Duration) {
	pauses, length := q.pauses, 2*keptFor
	if large := pauses[pauseKey{key.Tenant, largeRequests}]; key.scope == allRequests && large.After(now) {
		length += large.Sub(now)
	}
	if until := now.Add(min(length, maxPause)); until.After(pauses[key]) {
		pauses[key] = until
	}
}

// backsOff reports whether a back-off applies to the request. If so, it removes the request from the queue.
func (q *Queue) backsOff(now time.Time, r *Request) bool {
	until, scope := q.pauseOf(r)
	if !now.Before(until) {
		return false
	}
	if scope == largeRequests { // run the launch check anyway, or a request could avoid it by growing past the fair share
		q.abandon(now, r)
	}
	q.dequeue(r, backingOff)
	return true
}

// leastPreemptionPause is the length of a tenant's first preemptionPause. Each repeat doubles the length, up to maxPause.
const leastPreemptionPause = time.Minute

// preemptionPause is a period in which nothing is preempted for a tenant, because it didn't use the resources freed for it earlier.
type preemptionPause struct {
	until  time.Time
	length time.Duration
}

// updatePreemptionPause clears a tenant's preemptionPause if the tenant used the resources freed for it. Otherwise, it starts a longer one.
func (q *Queue) updatePreemptionPause(now time.Time, t cluster.Tenant, used bool) {
	if used {
		delete(q.preemptionPauses, t)
		return
	}
	maps.DeleteFunc(q.preemptionPauses, func(_ cluster.Tenant, p preemptionPause) bool { return now.Sub(p.until) > 2*maxPause })
	length := min(max(2*q.preemptionPauses[t].length, leastPreemptionPause), maxPause)
	q.preemptionPauses[t] = preemptionPause{until: now.Add(length), length: length}
}

// PreemptionPausedUntil returns when preemption for the request may resume. It's paused after the tenant leaves resources unused.
func (q *Queue) PreemptionPausedUntil(r *Request) time.Time {
	return q.preemptionPauses[r.Client.Tenant()].until
}
