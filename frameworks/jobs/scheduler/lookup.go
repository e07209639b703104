package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/pull"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/store"
)

const (
	// lookupTime limits a lookup. The command line gives a whole request 20 seconds.
	lookupTime = 14 * time.Second
	// optionalOfferTime is how long a lookup that nobody has asked for waits for an offer.
	optionalOfferTime = 3 * time.Second
)

// LookUp asks an agent which image a tag means now. task is one of v's tasks, and v needs only its Spec, ImageDefaults and Secrets.
func (t *Team) LookUp(ctx context.Context, v *job.Version, task *job.Task, optional bool) (pull.Answer, error) {
	s := t.session.Load()
	if s == nil {
		return pull.Answer{}, nil // the submission fails for the same reason
	}
	begin := func(done func(pull.Answer)) *pull.Lookup { return s.core.Queue.Pulls.LookUp(v, task, done) }
	return s.awaitLookup(ctx, lookupTime, optional, begin)
}

// beginLookup begins a lookup on the event loop.
type beginLookup func(done func(pull.Answer)) *pull.Lookup

// awaitLookup runs a lookup until it has an answer, or the limit has passed. An optional one also ends if it gets no offer soon.
func (s *session) awaitLookup(ctx context.Context, limit time.Duration, optional bool, begin beginLookup) (pull.Answer, error) {
	var l *pull.Lookup // it belongs to the loop
	answers := make(chan pull.Answer, 1)
	finish := func(a pull.Answer) {
		select {
		case answers <- a:
		default:
		}
	}
	endIf := func(condition func() bool) func() {
		return func() {
			s.post(func() {
				if condition() {
					finish(s.core.Queue.Pulls.EndLookup(l))
				}
			})
		}
	}
	s.post(func() { l = begin(finish) })
	end := endIf(func() bool { return true })
	defer time.AfterFunc(optionalOfferTime, endIf(func() bool { return optional && !l.Asking() })).Stop()
	defer time.AfterFunc(limit, end).Stop()
	defer context.AfterFunc(ctx, end)()
	select {
	case a := <-answers:
		return a, context.Cause(ctx)
	case <-s.done:
		return pull.Answer{}, store.ErrNotLeader
	}
}
