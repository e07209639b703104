package batch

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// maxPaused limits how many of an array's indexes can be waiting for a retry. At the limit, no new indexes start,
	// because they would probably fail too.
	maxPaused = 100
	// retrySize is the approximate size of a job.Retry in bytes, in the core and in the store.
	retrySize = 80
	// endedSize is the approximate size of an ended instance in bytes.
	endedSize = 1 << 10
)

// beginArray prepares a new run of an array. The run keeps any progress from the previous run, unless the count has
// changed or a dependency has run again.
func (rs *Runs) beginArray(e *cache.Entry, run *job.Run, count int) {
	stale := slices.ContainsFunc(e.Spec().After, func(name string) bool { return rs.cache.Jobs[name].LastRun().Ended.After(run.Array.Since) })
	if stale || run.Array.Count != count {
		run.Array, run.Succeeded = job.Array{Count: count, Since: rs.Now}, 0
	}
}

func (rs *Runs) reviewArray(e *cache.Entry, own []*job.Instance) {
	run := e.LastRun()
	a, v := &run.Array, e.Version(run.Version)
	left := a.Count - run.Succeeded - len(a.Failed)
	limit := e.Spec().Restart.FailureLimit()
	switch e.Wanted = min(left, v.Spec.MaxParallel); {
	case left == 0 && len(a.Failed) == 0:
		rs.End(e, job.Succeeded, "")
	case left == 0:
		rs.End(e, job.Failed, fmt.Sprintf("%d of %d indexes failed: %s", len(a.Failed), a.Count, listFailed(a)))
	case len(a.Failed) <= limit:
		rs.queue.Request(e, &placement.Demand{Version: v, Indexes: rs.nextInArray(e, e.Wanted-len(own)), Peers: own})
	case len(own) > 0: // let the active instances finish, so that a later run can reuse their results
		e.Waiting = fmt.Sprintf("no more start, because restart.max_failed is %d", limit)
	default:
		rs.End(e, job.Failed, fmt.Sprintf("%d indexes failed, and restart.max_failed is %d: %s", len(a.Failed), limit, listFailed(a)))
	}
}

// nextInArray returns the next indexes to launch, up to the number of free slots. Retries come before new indexes.
func (rs *Runs) nextInArray(e *cache.Entry, free int) (indexes []int) {
	a, paused := &e.LastRun().Array, 0
	for _, r := range a.Again {
		if !rs.cache.Due(e, r.NotBefore) {
			paused++
		} else if len(indexes) < free {
			indexes = append(indexes, r.Index)
		}
	}
	for index := a.Next; len(indexes) < free && index < a.Count && paused < maxPaused; index++ {
		indexes = append(indexes, index)
	}
	if len(indexes) == 0 && free > 0 {
		e.Waiting = "pausing after repeated failures: " + e.LastFailure.Message
	}
	return indexes
}

func listFailed(a *job.Array) string {
	const most = 100
	text := a.ListFailed()
	if len(text) > most {
		return text[:most] + "..."
	}
	return text
}

// ArraySize estimates the bytes used by an array's progress and ended instances. This memory stays in use after the run ends.
func ArraySize(e *cache.Entry) int {
	a := &e.LastRun().Array
	return retrySize*(len(a.Again)+len(a.Failed)) + endedSize*max(0, len(e.Ended)-job.RecentEnded)
}

// countInArray notes how an instance of an array has ended. A failure delays only its own index.
func (rs *Runs) countInArray(e *cache.Entry, i *job.Instance) {
	run, limits := e.LastRun(), e.Spec().Restart
	a, again := &run.Array, job.Retry{Index: i.Index, Failures: i.Failures}
	switch {
	case i.Phase == job.Succeeded:
		run.Succeeded++
		e.ForgetFailures() // reset the backoff from lost instances now, because a short task ends before the usual reset (see cache.Proven)
	case i.Phase != job.Failed:
		a.Again = append(a.Again, again)
	case i.Failures < limits.RetryLimit():
		again.Failures, again.NotBefore = i.Failures+1, rs.Now.Add(cache.DelayAfter(i.Failures+1, limits))
		a.Again = append(a.Again, again)
	default:
		at, _ := slices.BinarySearch(a.Failed, i.Index)
		a.Failed = slices.Insert(a.Failed, at, i.Index)
	}
}

// interruptArray is called when a run ends. It records the indexes that are still active, so that a later run can resume them.
func interruptArray(e *cache.Entry) {
	a := &e.LastRun().Array
	for _, i := range e.Instances {
		if i.Phase.Active() && e.InArray(i) {
			a.Again = append(a.Again, job.Retry{Index: i.Index})
		}
	}
}

// Reprioritizes reports whether a new version differs from the active run's version only in priority. If so, the run continues.
func Reprioritizes(e *cache.Entry, v *job.Version) bool {
	run := e.LastRun()
	if !run.Phase.Active() || v.Spec.Priority == e.Spec().Priority {
		return false
	}
	before := *e.Version(run.Version)
	before.Spec.Priority = v.Spec.Priority
	return before.Revision == v.Revision && reflect.DeepEqual(before.Spec, v.Spec)
}

// Resumes reports whether a new version continues an unfinished or failed array, instead of starting it over. The version must do
// the same work. Its resources, secrets, constraints, limits and digests may differ, because users change those to fix failing indexes.
func Resumes(e *cache.Entry, v *job.Version) bool {
	run, next := e.LastRun(), &v.Spec
	if e.Purge || run.Phase == job.Succeeded || run.Array.Count == 0 || run.Array.Count != *next.Count || !next.IsArray() || next.Cron != nil {
		return false
	}
	before := e.Version(run.Version).Spec
	t := &before.Task
	t.CPUs, t.Mem, t.Disk, t.GPUs, t.GPUFraction = next.Task.CPUs, next.Task.Mem, next.Task.Disk, next.Task.GPUs, next.Task.GPUFraction
	return reflect.DeepEqual(t.WithoutDigests(), next.Task.WithoutDigests()) && reflect.DeepEqual(before.Parameters, next.Parameters)
}

// Resume continues the latest run with the current version. If that run has ended, it starts a new run for the
// remaining indexes, including the failed ones.
func (rs *Runs) Resume(e *cache.Entry) {
	before := *e.LastRun()
	if before.Phase.Active() {
		e.LastRun().Version = e.Current().Number
		return
	}
	rs.Start(e)
	run, a := e.LastRun(), before.Array
	run.Succeeded, run.Array = before.Succeeded, job.Array{Count: a.Count, Next: a.Next, Since: a.Since}
	for _, r := range a.Again {
		run.Array.Again = append(run.Array.Again, job.Retry{Index: r.Index})
	}
	for _, index := range a.Failed { // failed indexes go last, because they're likely to fail again
		run.Array.Again = append(run.Array.Again, job.Retry{Index: index})
	}
}
