package batch

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const restarting = "its gang starts again"

// reviewGang keeps a gang whole: all its instances run or have succeeded, or else all end. That also repairs a start or a preemption
// during which the scheduler was killed.
func (rs *Runs) reviewGang(e *cache.Entry, v *job.Version, own []*job.Instance) {
	run, size := e.LastRun(), *v.Spec.Count
	if job.Count(own, job.Live)+run.Succeeded == size {
		return
	}
	for _, i := range own {
		rs.cache.Dismiss(i, restarting)
	}
	run.Succeeded, e.Wanted = 0, size
	rs.queue.Request(e, &placement.Demand{Version: v, Indexes: job.FreeIndexes(nil, 0, size, nil)})
}

// countMember notes how an instance of a gang has ended. The others usually fail with it, and that doesn't count.
func (rs *Runs) countMember(e *cache.Entry, i *job.Instance) {
	run := e.LastRun()
	if i.Phase == job.Succeeded {
		run.Succeeded++
		return
	}
	run.Failures += step.Rank(i.Phase == job.Failed)
	why, over := restarting, i.Phase == job.Failed && run.Failures > e.Spec().Restart.RetryLimit()
	if over {
		why = "its gang has failed"
	}
	for _, other := range e.Instances {
		if job.Live(other) {
			rs.cache.DismissNow(other, why)
		} else if other.Phase.Active() && i.Phase == job.Failed {
			rs.cache.Edit(other)
			other.Dismissed = true
		}
	}
	if over {
		rs.End(e, job.Failed, fmt.Sprintf("attempt %d of the gang failed in instance %d: %s", run.Failures, i.Index, i.Message))
	}
}
