package core

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const keptRuns = 20

func (c *Core) reviewBatch(e *entry) {
	c.trigger(e)
	run := e.LastRun()
	own, others := split(e.instances, func(i *job.Instance) bool { return i.Run == run.Number && run.Phase == job.Running })
	for _, i := range others {
		c.dismiss(i, "its run has ended")
	}
	if run.Phase == job.Pending && len(others) == 0 {
		if e.Waiting = c.blocker(e); e.Waiting == "" {
			c.beginRun(e, run)
		}
	}
	if e.Wanted = 0; run.Phase != job.Running {
		return
	}
	if run.Array.Count > 0 {
		c.reviewArray(e, own)
		return
	}
	if e.Wanted = len(run.Attempts) - run.Succeeded; e.Wanted == 0 {
		c.endRun(e, job.Succeeded, "")
		return
	}
	if v := e.Version(run.Version); v.Spec.Gang {
		c.reviewGang(e, v, own)
	} else {
		c.demand(e, &demand{version: v, indexes: freeIndexes(own, 0, e.Wanted-len(own), run.Attempts), peers: own})
	}
}

// beginRun lets a pending run launch instances.
func (c *Core) beginRun(e *entry, run *job.Run) {
	run.Phase, run.Started, run.Version = job.Running, c.now, e.Current().Number
	if e.forgetFailures(); e.spec().IsArray() {
		c.beginArray(e, run)
	} else {
		run.Attempts, run.Array, run.Succeeded = make([]byte, *e.spec().Count), job.Array{}, 0
	}
}

// trigger starts a run if the schedule says so, or if the batch jobs that come before have all run again. Times that were missed
// result in one run.
func (c *Core) trigger(e *entry) {
	cron, busy := e.spec().Cron, e.LastRun().Phase.Active()
	if cron == nil {
		if !busy && len(e.spec().Parameters) == 0 && c.hasNewInput(e) {
			c.startRun(e)
		}
		return
	}
	if !c.due(e, e.NextRun) || busy && cron.Overlap == "wait" && !e.NextRun.IsZero() {
		return
	}
	if !e.NextRun.IsZero() && (!busy || cron.Overlap == "replace") {
		c.startRun(e)
	}
	e.NextRun, _ = cron.Next(c.now)                 // the schedule is valid
	c.budget -= len(cron.Schedule) / looksPerChange // it can have 64 KiB, and Next parses it again
	e.wake = earlier(e.wake, e.NextRun)
}

func (c *Core) hasNewInput(e *entry) (found bool) {
	for _, name := range e.spec().After {
		if before := c.jobs[name]; before != nil && before.spec().Type == job.Batch {
			if run := before.LastRun(); run.Phase != job.Succeeded || !run.Ended.After(e.LastRun().Started) {
				return false
			}
			found = true
		}
	}
	return found
}

// startRun replaces the latest run. A parameterized job gets no new one.
func (c *Core) startRun(e *entry) {
	c.endRun(e, job.Stopped, "replaced by the next run")
	if e.LastRun().Array = (job.Array{}); e.spec().IsParameterized() {
		return
	}
	e.Runs = last(append(e.Runs, job.Run{Number: e.LastRun().Number + 1, Version: e.Current().Number, Phase: job.Pending, Started: c.now}), keptRuns)
}

// endRun ends the active run, if there is one.
func (c *Core) endRun(e *entry, phase job.Phase, message string) {
	if run := e.LastRun(); run.Phase.Active() {
		e.interruptArray()
		run.Phase, run.Message, run.Ended, run.Attempts, e.demands = phase, message, c.now, nil, nil
		c.touchDependents(e) // first, so that they see this run before the next one starts
		c.touch(e)
	}
}

// countAttempt notes how an instance of the active run has ended. Losing its machine doesn't use up a retry.
func (c *Core) countAttempt(e *entry, i *job.Instance) {
	switch run := e.LastRun(); i.Phase {
	case job.Succeeded:
		run.Attempts[i.Index] = job.Done
		run.Succeeded++
	case job.Failed:
		run.Attempts[i.Index]++
		if n := int(run.Attempts[i.Index]); n > e.spec().Restart.RetryLimit() {
			c.endRun(e, job.Failed, fmt.Sprintf("attempt %d of instance %d failed: %s", n, i.Index, i.Message))
		}
	}
}

// blocker returns which other job, or which template, this one waits for, if any.
func (c *Core) blocker(e *entry) string {
	for _, name := range e.spec().After {
		before := c.jobs[name]
		if before == nil || before.Stopped {
			return fmt.Sprintf("it comes after %s, which is stopped", name)
		}
		phase := before.Deployment.Phase
		if before.spec().Type == job.Batch {
			phase = before.LastRun().Phase
		}
		switch {
		case phase == job.Failed:
			return fmt.Sprintf("it comes after %s, which has failed", name)
		case before.Deployment.Rollback && e.Deployment.Phase == job.Pending && before.Current().Time.After(e.Current().Time):
			return fmt.Sprintf("it comes after %s, which was rolled back", name)
		case phase != job.Succeeded:
			return "it comes after " + name
		}
	}
	return e.unrendered(e.Current())
}

// touchDependents must not search all jobs, because one request can call it thousands of times.
func (c *Core) touchDependents(e *entry) {
	var idle []*entry
	for _, o := range c.dependents[e.Name] {
		if !o.queued {
			idle = append(idle, o)
		}
	}
	slices.SortFunc(idle, byAge)
	for _, o := range idle {
		c.touch(o)
	}
}

// link makes a job a dependent of those that its current version comes after.
func (c *Core) link(e *entry) {
	for n, name := range e.spec().After {
		if !slices.Contains(e.spec().After[:n], name) { // repeats would make the lists much longer
			c.dependents[name] = append(c.dependents[name], e)
		}
	}
}

// unlink undoes link. Call it before the current version changes.
func (c *Core) unlink(e *entry) {
	for _, name := range e.spec().After {
		if c.dependents[name] = slices.DeleteFunc(c.dependents[name], func(o *entry) bool { return o == e }); len(c.dependents[name]) == 0 {
			delete(c.dependents, name)
		}
	}
}
