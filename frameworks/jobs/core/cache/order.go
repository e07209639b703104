package cache

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Blocker describes the dependency or the template that a job is waiting for. It returns "" if there is none.
func (c *Cache) Blocker(e *Entry) string {
	s := e.Spec()
	for n, name := range s.Predecessors() {
		before, d := c.Jobs[name], s.DependencyOn(name)
		phase := before.phaseFor(n >= len(s.After))
		switch broken := e.brokenBy(name, before, phase); {
		case broken != "" && !d.Optional:
			return broken
		case broken == "" && phase != job.Succeeded && !c.outwaited(e, before, d.Timeout.Value()):
			return "it comes after " + name
		}
	}
	return e.Unrendered(e.Current())
}

// BrokenDependency describes a dependency that keeps a job from starting until somebody steps in. It returns "" if there is none.
func (c *Cache) BrokenDependency(e *Entry) string {
	s := e.Spec()
	for n, name := range s.Predecessors() {
		before := c.Jobs[name]
		if broken := e.brokenBy(name, before, before.phaseFor(n >= len(s.After))); broken != "" && !s.DependencyOn(name).Optional {
			return broken
		}
	}
	return ""
}

func (e *Entry) brokenBy(name string, before *Entry, phase job.Phase) string {
	var broken string
	switch {
	case phase == job.Stopped:
		broken = "is stopped"
	case phase == job.Failed:
		broken = "has failed"
	case e.lagsRollbackOf(before):
		broken = "was rolled back"
	default:
		return ""
	}
	return fmt.Sprintf("it comes after %s, which %s", name, broken)
}

// phaseFor returns the phase that dependent jobs see. A nil entry counts as Stopped. If the dependent job only waits for
// this job to start (onlyStart), the phase is Succeeded as soon as this job has started.
func (e *Entry) phaseFor(onlyStart bool) job.Phase {
	switch {
	case e == nil || e.Stopped:
		return job.Stopped
	case onlyStart && e.hasStarted(), e.IsUndone():
		return job.Succeeded
	case e.Spec().Type != job.Batch:
		return e.Deployment.Phase
	case e.LastRun().Phase == job.Stopped: // the run was stopped but the job wasn't, so expect another run
		return job.Pending
	}
	return e.LastRun().Phase
}

// lagsRollbackOf reports whether e has a pending update that was submitted before the given dependency was rolled back.
func (e *Entry) lagsRollbackOf(before *Entry) bool {
	return before != nil && before.Deployment.Rollback && e.Deployment.Phase == job.Pending && before.Current().Time.After(e.Current().Time)
}

// HeldByRollback reports whether a dependency's rollback blocks a job's update. The update must then be submitted again.
func (c *Cache) HeldByRollback(e *Entry) bool {
	return slices.ContainsFunc(e.Spec().Predecessors(), func(name string) bool { return e.lagsRollbackOf(c.Jobs[name]) })
}

// outwaited reports whether a job's wait for a dependency has timed out. The timeout counts from when an instance of
// the dependency started running. A timeout of 0 never expires.
func (c *Cache) outwaited(e, before *Entry, timeout time.Duration) bool {
	return timeout > 0 && slices.ContainsFunc(before.Instances, func(i *job.Instance) bool {
		return i.Revision == before.Current().Revision && i.Phase == job.Running && c.Due(e, i.Started.Add(timeout))
	})
}

// hasStarted reports whether an instance of the current version runs, or has run since that version was submitted.
func (e *Entry) hasStarted() bool {
	v := e.Current()
	started := func(i *job.Instance) bool {
		return i.Revision == v.Revision && !i.Started.IsZero() && i.Phase != job.Starting && (job.Live(i) || !i.Dismissed && !i.Launched.Before(v.Time))
	}
	return slices.ContainsFunc(e.Instances, started) || slices.ContainsFunc(e.Ended, started)
}

// NoteStarted wakes the jobs that are waiting for i.Job to start. It also wakes the jobs that have i.Job as an optional
// dependency, because their timeout starts now.
func (c *Cache) NoteStarted(i *job.Instance) {
	for _, o := range c.dependents[i.Job] {
		concerned := slices.Contains(o.Spec().AfterStart, i.Job) || o.Spec().DependencyOn(i.Job).Optional
		if concerned && (o.Deployment.Phase == job.Pending || o.LastRun().Phase == job.Pending) {
			c.Touch(o)
		}
	}
	c.Look(len(c.dependents[i.Job]))
}

// isEarly reports whether a service's new instance has started while another job in its group is still pulling an
// image. If such an instance fails, the failure doesn't count, because the cause may be just that the other job isn't
// up yet. Docker Compose avoids this problem by pulling all images first.
func (c *Cache) isEarly(i *job.Instance) bool {
	e, group := c.Jobs[i.Job], path.Dir(i.Job)
	if group == "." || i.Started.IsZero() || e.Deployment.Phase != job.Running {
		return false
	}
	isStarting := func(o *job.Instance) bool { return o.Phase == job.Starting && o.Started.IsZero() }
	c.Look(len(c.Jobs))
	for _, other := range c.Jobs {
		if other != e && path.Dir(other.Name) == group && slices.ContainsFunc(other.Instances, isStarting) && !other.hasStarted() {
			return true
		}
	}
	return false
}
