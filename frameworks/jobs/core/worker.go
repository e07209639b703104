package core

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// MarkIdle takes the IDs of a parameterized job's idle runs (dispatches). It marks those runs as idle, and the job's other runs as busy.
func (c *Core) MarkIdle(name string, ids []string) error {
	source, err := c.cache.Get(name)
	if err != nil {
		return err
	}
	if err := source.Spec().CheckParameterized(); err != nil {
		return err
	}
	named := make(map[string]bool, len(ids))
	for _, id := range ids {
		named[id] = true
	}
	for _, e := range c.dispatchesOf(name) {
		for _, i := range e.Instances {
			if idle := named[e.Spec().DispatchID()]; job.Live(i) && i.Idle != idle {
				c.cache.Edit(i)
				i.Idle = idle
			}
		}
	}
	return nil
}

func (c *Core) dispatchesOf(name string) []*cache.Entry {
	return c.cache.Find(func(e *cache.Entry) bool { return e.Spec().DispatchOf == name })
}

// CheckHead returns an error unless the named head (a job that starts other jobs as its workers) is still active, and
// still lists all the given workers. A head can send a request just before it ends. Without this check, that request
// would start a worker that nothing ever stops.
func (c *Core) CheckHead(name string, workers ...string) error {
	e := c.cache.Jobs[name]
	if e == nil || slices.ContainsFunc(workers, func(worker string) bool { return !slices.Contains(c.workerJobs(e), worker) }) {
		return fmt.Errorf("%w: the head %q has ended, or has other dispatches now", job.ErrConflict, name)
	}
	return nil
}

// workerJobs returns the names of the jobs that e may start as its workers. It returns nil if e starts no other jobs, or has ended.
func (c *Core) workerJobs(e *cache.Entry) []string {
	s := e.Spec()
	switch {
	case !s.IsHead(), e.Stopped:
		return nil
	case s.Type == job.Batch && !e.LastRun().Phase.Active():
		return nil
	case s.Type == job.Service && e.CountOutcomes(job.Succeeded)+e.CountOutcomes(job.Failed) >= c.cache.CountOf(s):
		return nil
	}
	return s.Task.Dispatches
}

// releaseWorkers stops the worker jobs that the given job no longer needs, unless another job needs them. It returns the stopped jobs.
// They're stored in the same change as Job.WorkerJobs, so a new leader never finds the work half done.
func (c *Core) releaseWorkers(head *cache.Entry) (stopped []*cache.Entry) {
	before := head.WorkerJobs
	if head.WorkerJobs = c.workerJobs(head); slices.Equal(before, head.WorkerJobs) {
		return nil
	}
	unneeded := slices.Clone(before)
	for _, e := range c.cache.Jobs {
		needed := c.workerJobs(e)
		unneeded = slices.DeleteFunc(unneeded, func(name string) bool { return slices.Contains(needed, name) })
	}
	c.Look(len(c.cache.Jobs))
	stopped = c.cache.Find(func(e *cache.Entry) bool { return slices.Contains(unneeded, e.Spec().DispatchOf) && !batch.Spent(e) })
	for _, e := range stopped {
		c.Runs.End(e, job.Stopped, fmt.Sprintf("its head %s no longer needs it", head.Name))
		c.stop(e, false, head.Deployment.ID)
	}
	return stopped
}
