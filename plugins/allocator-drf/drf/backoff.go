package drf

import (
	"maps"
	"slices"
	"strings"
	"time"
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

// tenant is who backs off. A new request, framework or subrole doesn't make a new tenant. It has a role because one principal may
// schedule for several teams, and because there are no principals without authentication.
type tenant struct{ principal, role string }

func (c *client) tenant() tenant {
	top, _, _ := strings.Cut(c.role, "/")
	return tenant{c.framework.Principal, top}
}

// pauseScope says which of a tenant's requests back off.
type pauseScope int

const (
	allRequests   pauseScope = iota
	largeRequests            // those that exceed the fair share
)

type pauseKey struct {
	tenant
	scope pauseScope
}

// pauseOf returns when the back-off that applies to a request ends, and its scope.
func (q *requests) pauseOf(r *request) (time.Time, pauseScope) {
	t := r.client.tenant()
	all, large := q.pauses[pauseKey{t, allRequests}], q.pauses[pauseKey{t, largeRequests}]
	if large.After(all) && r.exceedsShare() {
		return large, largeRequests
	}
	return all, allRequests
}

// attempt is the progress of a request since it got in line.
type attempt struct {
	began    time.Time
	launched vector    // client.launched at that time
	first    time.Time // when something was first kept, or zero
	most     vector    // the most that has been kept
	grew     time.Time // when that last grew
	full     time.Time // since when it has been at its share without growing, or zero
	fitted   bool      // it has been within the fair share
}

// keptFor returns for how long room has been kept.
func (t *attempt) keptFor(now time.Time) time.Duration {
	if t.first.IsZero() {
		return 0
	}
	return now.Sub(t.first)
}

// trial waits for a framework to use the room that it was given.
type trial struct {
	client   *client
	tenant   tenant
	scope    pauseScope // of the back-off if it fails
	room     vector
	launched vector // client.launched before
	deadline time.Time
	keptFor  time.Duration
	offered  []*claim // nil if the request was withdrawn before it was offered its room
	recalled bool     // the room was offered to an owner
	decided  bool     // it has passed, or its deadline has
}

// passed reports whether the framework has launched tasks on at least half of the room. Both are measured by their dominant share of the
// cluster, so using a megabyte that was asked for doesn't make up for idle CPUs.
func (t *trial) passed(total vector) bool {
	return t.client.launched.beyond(t.launched).atMost(t.room).fractionOf(total) >= t.room.fractionOf(total)/2
}

// wasted returns for how long the room of a failed trial has been kept and offered.
func (t *trial) wasted(now time.Time) time.Duration {
	if t.offered == nil {
		return t.keptFor
	}
	return t.keptFor + useWithin + now.Sub(t.deadline)
}

// watch notes how much is kept for a request, and gives up on one that has been at its share for too long.
func (a *Allocator) watch(now time.Time, r *request, kept vector) {
	t := &r.attempt
	if more := kept.beyond(t.most); !more.isZero() {
		t.most, t.grew, t.full = t.most.plus(more), now, time.Time{}
		if t.first.IsZero() {
			t.first = now
		}
	}
	switch {
	case r.state != requestAtShare:
		t.full = time.Time{}
	case t.full.IsZero():
		t.full = now
	case now.Sub(t.full) >= max(leastAtShare, t.grew.Sub(t.began)):
		a.pause(now, pauseKey{r.client.tenant(), largeRequests}, t.keptFor(now))
		a.dismiss(r, requestBackingOff)
	}
}

// awaitUse begins the trial of a request that has been offered its room.
func (a *Allocator) awaitUse(now time.Time, r *request) {
	t := a.try(now, r, r.sum, slices.Clone(r.client.launched))
	t.offered, t.recalled = r.claims, r.pinned
	a.dismiss(r, requestOffered)
}

// abandon releases the room of a request that its framework no longer waits for. The work may have started on ordinary offers.
func (a *Allocator) abandon(now time.Time, r *request) {
	if r.attempt.keptFor(now) >= a.settings.interval {
		if t := a.try(now, r, r.attempt.most, r.attempt.launched); !r.attempt.fitted {
			t.scope = largeRequests
		}
	}
	a.dismiss(r, requestNew)
}

func (a *Allocator) try(now time.Time, r *request, room, launched vector) *trial {
	t := &trial{
		client: r.client, tenant: r.client.tenant(), room: room, launched: launched, deadline: now.Add(useWithin), keptFor: r.attempt.keptFor(now),
	}
	a.requests.trials = append(a.requests.trials, t)
	return t
}

// judge ends the trials that are decided, and the pauses that are over. A trial that has failed goes on while the framework holds on to the
// room. Otherwise, the pause could be over before the offers are back, and a new request would get them again ahead of everybody.
func (a *Allocator) judge(now time.Time) {
	q := &a.requests
	maps.DeleteFunc(q.pauses, func(_ pauseKey, until time.Time) bool { return !now.Before(until) })
	q.trials = slices.DeleteFunc(q.trials, func(t *trial) bool {
		passed := t.passed(a.tree.total)
		if !passed && now.Before(t.deadline) {
			return false
		}
		if !t.decided {
			a.decide(now, t, passed)
		}
		if passed {
			return true
		}
		a.pause(now, pauseKey{t.tenant, t.scope}, t.wasted(now))
		return !slices.ContainsFunc(t.offered, func(c *claim) bool { return !a.offeredTo(t.client, c.agent).atMost(c.need).isZero() })
	})
}

// decide lets the request of a trial get in line again.
func (a *Allocator) decide(now time.Time, t *trial, passed bool) {
	t.decided = true
	if r := t.client.request; r != nil && r.state == requestOffered {
		if r.state = requestNew; !r.retryAt.IsZero() { // the pieces haven't changed, but the framework may be about to withdraw them
			r.retryAt = now.Add(a.settings.interval)
		}
	}
	if t.recalled {
		a.judgeRecall(now, t.tenant, passed)
	}
}

// pause makes a tenant back off, because room was kept for so long in vain. A pause of all requests includes what is left of one for
// the large ones, so taking turns with both kinds gains nothing.
func (a *Allocator) pause(now time.Time, key pauseKey, keptFor time.Duration) {
	pauses, length := a.requests.pauses, 2*keptFor
	if large := pauses[pauseKey{key.tenant, largeRequests}]; key.scope == allRequests && large.After(now) {
		length += large.Sub(now)
	}
	if until := now.Add(min(length, maxPause)); until.After(pauses[key]) {
		pauses[key] = until
	}
}

// backsOff reports whether a pause applies to a request, and if so, takes it out of the line.
func (a *Allocator) backsOff(now time.Time, r *request) bool {
	until, scope := a.requests.pauseOf(r)
	if !now.Before(until) {
		return false
	}
	if scope == largeRequests { // or a request could grow to avoid its trial
		a.abandon(now, r)
	}
	a.dismiss(r, requestBackingOff)
	return true
}
