package cache

import (
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// stopMargin is how long an instance may take to end after its kill_timeout. After that, other jobs stop waiting for it.
const stopMargin = 10 * time.Second

// StopBlocker describes a dependent job that must end before this job can stop. It returns "" if there is none. Jobs
// stop in the reverse of their start order so that, for example, a worker can still save its work to a database.
func (c *Cache) StopBlocker(e *Entry) string {
	if migration := c.awaitedMigration(e); migration != "" {
		return "it stops after " + migration
	}
	stopping := c.stoppedDependents(e)
	if slices.Contains(stopping, e) { // a rollback can create a dependency cycle, and waiting would then deadlock
		return ""
	}
	for _, o := range stopping {
		if slices.ContainsFunc(o.Instances, func(i *job.Instance) bool { return c.mayStillWork(o, i) }) {
			c.Due(e, c.Now.Add(stopMargin)) // nothing else wakes e if the dependent job hangs or is started again
			return "it stops after " + o.Name
		}
	}
	return ""
}

// stoppedDependents returns the stopped jobs that depend on e, directly or through other stopped jobs.
func (c *Cache) stoppedDependents(e *Entry) (found []*Entry) {
	seen := map[*Entry]bool{}
	for queue := []*Entry{e}; len(queue) > 0; queue = queue[1:] {
		c.Look(len(c.dependents[queue[0].Name]))
		for _, o := range c.dependents[queue[0].Name] {
			if o.Stopped && !seen[o] {
				seen[o] = true
				found, queue = append(found, o), append(queue, o)
			}
		}
	}
	return found
}

func (c *Cache) mayStillWork(e *Entry, i *job.Instance) bool {
	if !i.Phase.Active() || job.OutOfTouch(i) {
		return false
	}
	return i.Phase != job.Killing || c.Now.Before(i.Since.Add(e.TaskOf(i).KillTimeout.Value()+stopMargin))
}

// NoteStopped wakes the stopped jobs that may be waiting for e to end.
func (c *Cache) NoteStopped(e *Entry) {
	for _, name := range e.Spec().Predecessors() {
		if before := c.Jobs[name]; before != nil && before.Stopped && before.Waiting != "" {
			c.Touch(before)
		}
	}
}
