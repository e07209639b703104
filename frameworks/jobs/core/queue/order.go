package queue

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// fairQueue builds a FairQueue of the jobs that want offers and that the limiter admits, with each person's current usage.
func (q *Queue) fairQueue() *job.FairQueue {
	var waiting []*job.Job
	for _, e := range q.cache.Jobs {
		if slices.ContainsFunc(e.Demands, func(d *placement.Demand) bool { return q.Limiter.admits(e, d) > 0 }) {
			waiting = append(waiting, &e.Job)
		}
	}
	fair := job.NewFairQueue(waiting)
	for _, e := range q.cache.Jobs {
		active := len(e.Instances)
		if e.InReview { // some of the instances may have ended
			active = job.Count(e.Instances, func(i *job.Instance) bool { return i.Phase.Active() })
		}
		fair.Count(&e.Job, active)
	}
	return fair
}

func (q *Queue) waitingInOrder() (waiting []*cache.Entry) {
	for _, j := range q.fairQueue().Drain() {
		waiting = append(waiting, q.cache.Jobs[j.Name])
	}
	return waiting
}

// behind reports whether e is a batch job that is queued behind the head, and so must not delay the head.
func (q *Queue) behind(e *cache.Entry) bool {
	b := q.booking
	return b != nil && e.Spec().Type == job.Batch && (b.outranks(e) || q.turns.Compare(&e.Job, &b.head.Job) > 0)
}

// outranks reports whether the head stays ahead of e, another person's job, no matter how little that person uses now.
func (b *booking) outranks(e *cache.Entry) bool {
	return b.outranked[e.Owner()] && job.Compete(&e.Job, &b.head.Job)
}

// outrank records the people who use clearly more than the head's owner. Their jobs stay behind the head until it starts an instance.
// Otherwise, they would overtake the head as soon as their instances ended, and a large job would never start. The old booking can be nil.
func (b *booking) outrank(fair *job.FairQueue, before *booking) {
	b.outranked = map[string]bool{}
	if before != nil && before.head == b.head {
		maps.Copy(b.outranked, before.outranked)
	}
	for _, name := range fair.UsingMore(&b.head.Job) {
		b.outranked[name] = true
	}
}
