package queue

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// starvationTime is how long a job without a priority must be first in the queue, without starting an instance, before it gets a booking.
// A booking leaves resources idle and takes time to plan, so a queue that keeps moving has none.
const starvationTime = 20 * time.Second

// starves reports whether a job has been first in the queue for starvationTime.
func starves(e *cache.Entry, now time.Time) bool {
	return !e.FirstSince.IsZero() && now.Sub(e.FirstSince) >= starvationTime
}

// noteFirst sets FirstSince for the first waiting job that would fit once the team's batch instances have ended. A job keeps that time
// if another job gets ahead of it, because an older array waits briefly whenever one of its instances ends.
func (q *Queue) noteFirst() {
	waiting := slices.DeleteFunc(q.waitingInOrder(), func(e *cache.Entry) bool { return !e.Spec().CanQueue() })
	if len(waiting) == 0 {
		return
	}
	all, _ := q.ownOccupants()
	staying := slices.DeleteFunc(all, func(o occupant) bool { return endsByItself(o.spec) })
	sites, quota := q.project(staying)
	for _, e := range waiting[:min(len(waiting), maxTried)] {
		d, allowed := firstDemand(e), quota.Clone()
		indexes := d.Indexes
		if !d.Version.Spec.Gang {
			indexes = indexes[:1]
		}
		q.withoutHeldBack(&d.Version.Spec, sites, staying, allowed)
		if len(q.placers.Try(d, indexes, sites, allowed).Missing) == 0 {
			e.FirstSince = step.Earlier(e.FirstSince, q.Now)
			return
		}
		e.FirstSince = time.Time{}
	}
}

// endsByItself reports whether the head of the queue can count on the end of a job's instances. A job that dispatches workers may be
// waiting for them, so if the workers had to wait for the head of the queue, none of the three would ever go on.
func endsByItself(s *job.Spec) bool {
	return s.Type == job.Batch && (!s.IsHead() || s.Restart.Timeout.Value() > 0)
}
