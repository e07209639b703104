package core

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// maxPaused is how many indexes of an array can pause before a retry while new ones still start. With more, something is wrong with
	// all of them.
	maxPaused = 100
	// flowTime is how long an array counts as flowing after an instance has changed.
	flowTime = 3 * time.Second
	// retrySize is about how many bytes a job.Retry takes, in the core and in the store.
	retrySize = 80
)

// beginArray prepares a run that stops pending. It keeps what it has taken over, unless the jobs before it have run again since then.
func (c *Core) beginArray(e *entry, run *job.Run) {
	stale := slices.ContainsFunc(e.spec().After, func(name string) bool { return c.jobs[name].LastRun().Ended.After(run.Array.Since) })
	if count := *e.spec().Count; stale || run.Array.Count != count {
		run.Array, run.Succeeded = job.Array{Count: count, Since: c.now}, 0
	}
}

// reviewArray reviews an active run with these instances.
func (c *Core) reviewArray(e *entry, own []*job.Instance) {
	run := e.LastRun()
	a, v := &run.Array, e.Version(run.Version)
	left := a.Count - run.Succeeded - len(a.Failed)
	limit := e.spec().Restart.FailureLimit()
	switch e.Wanted = min(left, v.Spec.MaxParallel); {
	case left == 0 && len(a.Failed) == 0:
		c.endRun(e, job.Succeeded, "")
	case left == 0:
		c.endRun(e, job.Failed, fmt.Sprintf("%d of %d indexes failed: %s", len(a.Failed), a.Count, listFailed(a)))
	case len(a.Failed) <= limit:
		c.demand(e, &demand{version: v, indexes: c.nextInArray(e, e.Wanted-len(own)), peers: own})
	case len(own) > 0: // their work counts if the run is taken over
		e.Waiting = fmt.Sprintf("no more start, because restart.max_failed is %d", limit)
	default:
		c.endRun(e, job.Failed, fmt.Sprintf("%d indexes failed, and restart.max_failed is %d: %s", len(a.Failed), limit, listFailed(a)))
	}
}

// nextInArray returns up to free indexes to launch. Retries come before new ones.
func (c *Core) nextInArray(e *entry, free int) (indexes []int) {
	a, paused := &e.LastRun().Array, 0
	for _, r := range a.Again {
		if !c.due(e, r.NotBefore) {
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

// flowing reports whether a job is an array whose instances come and go. It then doesn't say why the others wait, because finding out
// takes a look at all agents, in every step.
func (c *Core) flowing(e *entry, s *job.Spec) bool {
	return s.IsArray() && c.allowanceOf(e, s) == nil && slices.ContainsFunc(slices.Concat(last(e.Ended, 1), last(e.instances, 1)),
		func(i *job.Instance) bool { return !c.due(e, i.Since.Add(flowTime)) })
}

func listFailed(a *job.Array) string {
	const most = 100
	text := a.ListFailed()
	if len(text) > most {
		return text[:most] + "..."
	}
	return text
}

// arraySize returns about how many bytes the progress of an array takes, which stays when its run has ended.
func (e *entry) arraySize() int {
	a := &e.LastRun().Array
	return retrySize * (len(a.Again) + len(a.Failed))
}

// inArray reports whether an instance belongs to the active run of an array.
func (e *entry) inArray(i *job.Instance) bool {
	run := e.LastRun()
	return run.Phase == job.Running && run.Number == i.Run && run.Array.Count > 0
}

// countInArray notes how an instance of an array has ended. A failure delays only its own index.
func (c *Core) countInArray(e *entry, i *job.Instance) {
	run, limits := e.LastRun(), e.spec().Restart
	a, again := &run.Array, job.Retry{Index: i.Index, Failures: i.Failures}
	switch {
	case i.Phase == job.Succeeded:
		run.Succeeded++
		e.forgetFailures() // lost instances pause the whole job, and short ones never run long enough to prove it
	case i.Phase != job.Failed:
		a.Again = append(a.Again, again)
	case i.Failures < limits.RetryLimit():
		again.Failures, again.NotBefore = i.Failures+1, c.now.Add(delayAfter(i.Failures+1, limits))
		a.Again = append(a.Again, again)
	default:
		at, _ := slices.BinarySearch(a.Failed, i.Index)
		a.Failed = slices.Insert(a.Failed, at, i.Index)
	}
}

// interruptArray notes the indexes that are cut off because the active run ends. A later run can take them over.
func (e *entry) interruptArray() {
	a := &e.LastRun().Array
	for _, i := range e.instances {
		if i.Phase.Active() && e.inArray(i) {
			a.Again = append(a.Again, job.Retry{Index: i.Index})
		}
	}
}

// resumes reports whether a new version goes on with an array that hasn't succeeded. It must have the same work to do, but can have
// other resources, secrets, constraints and limits: those are how users get the rest to succeed.
func (e *entry) resumes(v *job.Version) bool {
	run, next := e.LastRun(), &v.Spec
	if e.Purge || run.Phase == job.Succeeded || run.Array.Count == 0 || run.Array.Count != *next.Count || !next.IsArray() || next.Cron != nil {
		return false
	}
	before := e.Version(run.Version).Spec
	t := &before.Task
	t.CPUs, t.Mem, t.Disk, t.GPUs = next.Task.CPUs, next.Task.Mem, next.Task.Disk, next.Task.GPUs
	return reflect.DeepEqual(*t, next.Task) && reflect.DeepEqual(before.Parameters, next.Parameters)
}

// resume lets the current version go on with the latest run. If that has ended, a new one takes over the indexes that haven't succeeded.
func (c *Core) resume(e *entry) {
	before := *e.LastRun()
	if before.Phase.Active() {
		e.LastRun().Version = e.Current().Number
		return
	}
	c.startRun(e)
	run, a := e.LastRun(), before.Array
	run.Succeeded, run.Array = before.Succeeded, job.Array{Count: a.Count, Next: a.Next, Since: a.Since}
	for _, r := range a.Again {
		run.Array.Again = append(run.Array.Again, job.Retry{Index: r.Index})
	}
	for _, index := range a.Failed { // last, because they may well fail again
		run.Array.Again = append(run.Array.Again, job.Retry{Index: index})
	}
}

// delayAfter returns the pause after some failures in a row. The first is repaired at once.
func delayAfter(failures int, r *job.Restart) time.Duration {
	if failures < 2 || r.Delay.Value() == 0 {
		return 0
	}
	return time.Duration(min(float64(r.Delay.Value())*math.Pow(r.Factor, float64(failures-2)), float64(r.MaxDelay.Value())))
}
