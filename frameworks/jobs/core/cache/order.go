package cache

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Blocker describes the other job or the template that a job waits for, or returns "".
func (c *Cache) Blocker(e *Entry) string {
	s := e.Spec()
	for n, name := range s.Predecessors() {
		before := c.Jobs[name]
		if before == nil || before.Stopped {
			return fmt.Sprintf("it comes after %s, which is stopped", name)
		}
		phase := before.Deployment.Phase
		if before.Spec().Type == job.Batch {
			phase = before.LastRun().Phase
		}
		if n >= len(s.After) && before.hasStarted() {
			phase = job.Succeeded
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
	return e.Unrendered(e.Current())
}

// hasStarted reports whether an instance of the current version runs, or has run since that version was submitted.
func (e *Entry) hasStarted() bool {
	v := e.Current()
	started := func(i *job.Instance) bool {
		return i.Revision == v.Revision && !i.Started.IsZero() && i.Phase != job.Starting && (job.Live(i) || !i.Dismissed && !i.Launched.Before(v.Time))
	}
	return slices.ContainsFunc(e.Instances, started) || slices.ContainsFunc(e.Ended, started)
}

// NoteStarted wakes the jobs that only wait for an instance of this instance's job to start.
func (c *Cache) NoteStarted(i *job.Instance) {
	for _, o := range c.dependents[i.Job] {
		if slices.Contains(o.Spec().AfterStart, i.Job) && (o.Deployment.Phase == job.Pending || o.LastRun().Phase == job.Pending) {
			c.Touch(o)
		}
	}
	c.Look(len(c.dependents[i.Job]))
}
