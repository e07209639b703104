package queue

import (
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// fairQueue builds a FairQueue from each person's current usage and the waiting jobs. It leaves out jobs that the limiter holds back.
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
		if e.InReview { // the job is waiting to be updated, so e.Instances may still include instances that have ended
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

// behind reports whether e is a batch job that is queued behind the head (the job with the booking), and so must not delay it.
func (q *Queue) behind(e *cache.Entry) bool {
	b := q.booking
	return b != nil && e.Spec().Type == job.Batch && (b.outranks(e) || q.turns.Compare(&e.Job, &b.head.Job) > 0)
}

// outranks reports whether job e must stay behind the head of the queue, even if e's owner now uses few resources. See outrank.
func (b *booking) outranks(e *cache.Entry) bool {
	return b.outranked[e.Owner()] && job.Compete(&e.Job, &b.head.Job)
}

// outrank records the users who use clearly more resources than the owner of the job at the head of the queue. Their jobs stay
// behind that job until it starts an instance. Otherwise, these users would jump ahead whenever their own instances
// ended, and a large job would never start. The before argument is the previous booking, or nil.
func (b *booking) outrank(fair *job.FairQueue, before *booking) {
	b.outranked = map[string]bool{}
	if before != nil && before.head == b.head {
		maps.Copy(b.outranked, before.outranked)
	}
	for _, name := range fair.UsingMore(&b.head.Job) {
		b.outranked[name] = true
	}
}
