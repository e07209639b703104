package cache

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Blocker returns which other job, or which template, this one waits for, if any.
func (c *Cache) Blocker(e *Entry) string {
	for _, name := range e.Spec().After {
		before := c.Jobs[name]
		if before == nil || before.Stopped {
			return fmt.Sprintf("it comes after %s, which is stopped", name)
		}
		phase := before.Deployment.Phase
		if before.Spec().Type == job.Batch {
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
	return e.Unrendered(e.Current())
}

// HasDependents reports whether any job comes after this one.
func (c *Cache) HasDependents(e *Entry) bool { return len(c.dependents[e.Name]) > 0 }

// TouchDependents must not search all jobs, because one request can call it thousands of times.
func (c *Cache) TouchDependents(e *Entry) {
	var idle []*Entry
	for _, o := range c.dependents[e.Name] {
		if !o.InReview {
			idle = append(idle, o)
		}
	}
	slices.SortFunc(idle, byAge)
	for _, o := range idle {
		c.Touch(o)
	}
}

// link makes a job a dependent of those that its current version comes after.
func (c *Cache) link(e *Entry) {
	for n, name := range e.Spec().After {
		if !slices.Contains(e.Spec().After[:n], name) { // repeats would make the lists much longer
			c.dependents[name] = append(c.dependents[name], e)
		}
	}
}

// unlink undoes link. Call it before the current version changes.
func (c *Cache) unlink(e *Entry) {
	for _, name := range e.Spec().After {
		if c.dependents[name] = slices.DeleteFunc(c.dependents[name], func(o *Entry) bool { return o == e }); len(c.dependents[name]) == 0 {
			delete(c.dependents, name)
		}
	}
}
