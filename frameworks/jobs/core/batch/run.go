// Package batch decides when a batch job runs, which of its indexes are missing, and when its run has succeeded or failed.
package batch

import (
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/queue"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// KeptRuns is how many runs of a job are stored.
const KeptRuns = 20

// Runs decides when batch jobs run, and which of their indexes to launch.
type Runs struct {
	*step.State

	volumes *volume.Volumes
	cache   *cache.Cache
	queue   *queue.Queue
	stop    func(*cache.Entry)
}

// New returns the Runs for the jobs in a cache. The stop function must stop a job just as a user's request would.
func New(s *step.State, vs *volume.Volumes, c *cache.Cache, q *queue.Queue, stop func(*cache.Entry)) *Runs {
	return &Runs{State: s, volumes: vs, cache: c, queue: q, stop: stop}
}

// Review reconciles a batch job with its current run. It starts and ends runs, and requests the missing instances.
func (rs *Runs) Review(e *cache.Entry) {
	rs.trigger(e)
	run := e.LastRun()
	own, others := job.Split(e.Instances, func(i *job.Instance) bool { return i.Run == run.Number && run.Phase == job.Running })
	for _, i := range others {
		rs.cache.Dismiss(i, "its run has ended")
	}
	if run.Phase == job.Pending && len(others) == 0 {
		rs.beginRun(e, run)
	}
	if e.Wanted = 0; run.Phase != job.Running {
		return
	}
	if run.Array.Count > 0 {
		rs.reviewArray(e, own)
		return
	}
	if e.Wanted = len(run.Attempts) - run.Succeeded; e.Wanted == 0 {
		rs.End(e, job.Succeeded, "")
		return
	}
	if v := e.Version(run.Version); v.Spec.Gang {
		rs.reviewGang(e, v, own)
	} else {
		rs.queue.Request(e, &placement.Demand{Version: v, Indexes: job.FreeIndexes(own, 0, e.Wanted-len(own), run.Attempts), Peers: own})
	}
}

// beginRun begins a pending run, unless the job has to wait. A cron job runs the version of the last good release.
func (rs *Runs) beginRun(e *cache.Entry, run *job.Run) {
	v := e.Current()
	if v.Spec.Cron != nil {
		v = rs.cache.Releases.Released(&e.Job)
	}
	if e.Waiting = rs.cache.Blocker(e); v == nil {
		e.Waiting = "the release that has added it hasn't succeeded yet"
	}
	if e.Waiting != "" {
		return
	}
	run.Phase, run.Started, run.Version = job.Running, rs.Now, v.Number
	if e.ForgetFailures(); v.Spec.IsArray() {
		rs.beginArray(e, run, *v.Spec.Count)
	} else {
		run.Attempts, run.Array, run.Succeeded = make([]byte, *v.Spec.Count), job.Array{}, 0
	}
}

// trigger starts a run if the schedule is due, or if all batch jobs that this job depends on have run again. If several
// scheduled times were missed, only one run starts.
func (rs *Runs) trigger(e *cache.Entry) {
	cron, busy := e.Spec().Cron, e.LastRun().Phase.Active()
	if cron == nil {
		if !busy && len(e.Spec().Parameters) == 0 && rs.hasNewInput(e) {
			rs.Start(e)
		}
		return
	}
	if e.Spec().ScheduleIsOff() {
		e.NextRun = time.Time{}
		return
	}
	if !rs.cache.Due(e, e.NextRun) || busy && cron.Overlap == "wait" && !e.NextRun.IsZero() {
		return
	}
	if !e.NextRun.IsZero() && (!busy || cron.Overlap == "replace") {
		rs.Start(e)
	}
	e.NextRun, _ = cron.Next(rs.Now) // can't fail: the schedule was validated
	rs.Look(len(cron.Schedule))      // charge the work budget: Next parses the schedule every time, and it can be 64 KiB
	e.Wake = step.Earlier(e.Wake, e.NextRun)
}

func (rs *Runs) hasNewInput(e *cache.Entry) (found bool) {
	for _, name := range e.Spec().After {
		if before := rs.cache.Jobs[name]; before != nil && before.Spec().Type == job.Batch {
			if run := before.LastRun(); run.Phase != job.Succeeded || before.IsUndone() || !run.Ended.After(e.LastRun().Started) {
				return false
			}
			found = true
		}
	}
	return found
}

// Start stops the active run, if any, and adds a pending run. A parameterized job gets no new run.
func (rs *Runs) Start(e *cache.Entry) {
	rs.End(e, job.Stopped, "replaced by the next run")
	e.Outdated = false
	if e.LastRun().Array = (job.Array{}); e.Spec().IsParameterized() {
		return
	}
	e.Runs = step.Last(append(e.Runs, job.Run{Number: e.LastRun().Number + 1, Version: e.Current().Number, Phase: job.Pending, Started: rs.Now}), KeptRuns)
}

// End ends the active run, if there is one.
func (rs *Runs) End(e *cache.Entry, phase job.Phase, message string) {
	if run := e.LastRun(); run.Phase.Active() {
		interruptArray(e)
		run.Phase, run.Message, run.Ended, run.Attempts, e.Demands = phase, message, rs.Now, nil, nil
		rs.cache.TouchDependents(e) // review the dependents first, so that they see this run before the next one starts
		rs.cache.Touch(e)
	}
}

// CountEnd records how an instance ended, if the instance belongs to an active run.
func (rs *Runs) CountEnd(e *cache.Entry, i *job.Instance) {
	switch run := e.LastRun(); {
	case e.InArray(i):
		rs.countInArray(e, i)
	case run.Phase != job.Running || run.Number != i.Run:
	case e.Version(run.Version).Spec.Gang:
		rs.countMember(e, i)
	default:
		rs.countAttempt(e, i)
	}
}

// countAttempt records how an instance of the active run ended. A lost machine doesn't use up a retry.
func (rs *Runs) countAttempt(e *cache.Entry, i *job.Instance) {
	switch run := e.LastRun(); i.Phase {
	case job.Succeeded:
		run.Attempts[i.Index] = job.Done
		run.Succeeded++
	case job.Failed:
		run.Attempts[i.Index]++
		if n := int(run.Attempts[i.Index]); n > e.Spec().Restart.RetryLimit() {
			rs.End(e, job.Failed, fmt.Sprintf("attempt %d of instance %d failed: %s", n, i.Index, i.Message))
		}
	default:
		if e.Spec().OneOff && !i.Started.IsZero() {
			rs.End(e, job.Failed, i.Message)
		}
	}
}

const restarting = "its gang starts again"

// reviewGang restarts a whole gang if any of its indexes is neither running nor finished. That also cleans up after a
// scheduler that was killed in the middle of starting or preempting the gang.
func (rs *Runs) reviewGang(e *cache.Entry, v *job.Version, own []*job.Instance) {
	run, size := e.LastRun(), *v.Spec.Count
	if job.Count(own, job.Live)+run.Succeeded == size {
		return
	}
	if run.Failures > e.Spec().Restart.RetryLimit() {
		rs.failGang(e, v, own)
		return
	}
	for _, i := range own {
		rs.cache.Dismiss(i, restarting)
	}
	run.Succeeded, e.Wanted = 0, size
	rs.queue.Request(e, &placement.Demand{Version: v, Indexes: job.FreeIndexes(nil, 0, size, nil)})
}

// failGang ends the run of a gang that has used up its retries. If the gang has GPUs, failGang first waits for all
// instances to end, because one of them may still report that a broken GPU caused the failure.
func (rs *Runs) failGang(e *cache.Entry, v *job.Version, own []*job.Instance) {
	if len(own) > 0 && v.Spec.Task.GPUs > 0 {
		return
	}
	i := e.LastFailure
	rs.End(e, job.Failed, fmt.Sprintf("attempt %d of the gang failed in instance %d: %s", e.LastRun().Failures, i.Index, i.Message))
}

// countMember records how a gang's instance ended. One failure usually brings down the rest, so only the first failure uses a retry.
func (rs *Runs) countMember(e *cache.Entry, i *job.Instance) {
	run := e.LastRun()
	if i.Phase == job.Succeeded {
		run.Succeeded++
		return
	}
	if e.Spec().OneOff && (i.Phase == job.Failed || !i.Started.IsZero()) {
		rs.End(e, job.Failed, i.Message)
		return
	}
	run.Failures += step.Rank(i.Phase == job.Failed)
	excused := i.Killed == job.GPUFailed && slices.ContainsFunc(e.GPUFailures, i.Launched.Before)
	if i.Phase == job.Stopped && excused && peerHasFailed(e, i) {
		run.Failures--
		e.LastFailure = e.Ended[len(e.Ended)-1]
	}
	why := restarting
	if run.Failures > e.Spec().Restart.RetryLimit() {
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
}

// peerHasFailed reports whether another member's failure has already been counted for the gang attempt that i belongs to.
func peerHasFailed(e *cache.Entry, i *job.Instance) bool {
	last := e.LastFailure
	return last != nil && last.Phase == job.Failed && last.Run == i.Run && last.Since.After(i.Launched)
}
