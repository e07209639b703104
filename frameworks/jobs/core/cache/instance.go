package cache

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Proven is how long an instance must run for earlier failures to be forgotten.
const Proven = time.Minute

// maxEarlyFailures limits the backoff of a job that fails only because other jobs haven't started yet; see isEarly.
const maxEarlyFailures = 3

// instanceTransitions maps each phase to the phases that an instance can enter next. An instance begins in Starting.
// Phases that aren't keys are final.
var instanceTransitions = map[job.Phase][]job.Phase{
	job.Starting:    {job.Running, job.Unreachable, job.Killing, job.Succeeded, job.Failed, job.Stopped, job.Lost},
	job.Running:     {job.Draining, job.Unreachable, job.Killing, job.Succeeded, job.Failed, job.Stopped, job.Lost},
	job.Unreachable: {job.Starting, job.Running, job.Killing, job.Succeeded, job.Failed, job.Stopped, job.Lost},
	job.Draining:    {job.Killing, job.Stopped},
	job.Killing:     {job.Succeeded, job.Failed, job.Stopped, job.Lost},
}

// Add records a new instance.
func (c *Cache) Add(e *Entry, i *job.Instance) {
	c.Instances[i.ID], c.edited[i.ID] = i, job.Event{Time: c.Now, Job: e.Name, Instance: i}
	e.Instances, e.Revived = append(e.Instances, i), false
	if i.GPU.Holder != "" {
		c.fleet.Holders.Add(i)
	}
	c.Touch(e)
}

// Edit must be called before an instance is modified.
func (c *Cache) Edit(i *job.Instance) {
	if _, noted := c.edited[i.ID]; !noted {
		c.edited[i.ID] = job.Event{Time: c.Now, Job: i.Job, Instance: i, Before: new(*i)}
	}
	c.Touch(c.Jobs[i.Job])
}

// Enter moves an instance to a phase. It does nothing unless instanceTransitions allows that.
func (c *Cache) Enter(i *job.Instance, phase job.Phase) {
	if !slices.Contains(instanceTransitions[i.Phase], phase) {
		return
	}
	c.Edit(i)
	c.passOnReplaced(i, phase)
	i.Phase, i.Since = phase, c.Now
	c.updateHolder(i)
	c.noteReady(i)
}

// Meet records whether an instance meets one of the conditions for receiving requests.
func (c *Cache) Meet(i *job.Instance, condition job.Condition, met bool) {
	c.Edit(i)
	if i.Unmet |= condition; met {
		i.Unmet &^= condition
	}
	c.noteReady(i)
}

func (c *Cache) noteReady(i *job.Instance) {
	if i.Phase != job.Running || i.Unmet != 0 {
		if !i.Ready.IsZero() && i.Phase == job.Running {
			i.WasReady, i.Unready = true, c.Now
		}
		i.Ready = time.Time{}
	} else if i.Ready.IsZero() {
		i.Ready = c.Now
	}
}

// Dismiss ends an instance that is no longer needed. If the instance may be serving requests, it gets time to finish them.
func (c *Cache) Dismiss(i *job.Instance, why string) {
	if job.Live(i) && c.Spend(c.Jobs[i.Job]) {
		c.DismissNow(i, why)
	}
}

// DismissNow is like Dismiss, but ignores the step's work budget. The instance must be live.
func (c *Cache) DismissNow(i *job.Instance, why string) {
	c.Edit(i)
	i.Dismissed, i.Message = true, why
	switch {
	case i.Phase == job.Unreachable && !c.MustAwait(i):
		c.End(i, job.Lost)
	case c.Jobs[i.Job].needsDrain(i):
		c.Enter(i, job.Draining)
	default:
		c.Kill(i)
	}
}

// needsDrain reports whether an instance may have clients that need time to switch to another instance. Even a service without
// ports can have clients on the "cluster" network. Such a service is drained only if another of its instances is serving.
func (e *Entry) needsDrain(i *job.Instance) bool {
	task := e.TaskOf(i)
	switch {
	case !i.Serving() || e.VersionOf(i).Spec.Gang:
		return false
	case len(i.Ports)+len(task.Routed) > 0:
		return true
	}
	isSuccessor := func(other *job.Instance) bool { return other.ID != i.ID && other.Serving() }
	return task.OnCluster() && e.Spec().Type == job.Service && !e.Stopped && slices.ContainsFunc(e.Instances, isSuccessor)
}

// GiveUp ends an instance whose agent is unreachable, without waiting. If the task comes back, it's killed as an unknown task.
func (c *Cache) GiveUp(i *job.Instance, why string) {
	c.Edit(i)
	i.Dismissed, i.Message = true, why
	c.End(i, job.Lost)
}

// Kill asks the master to kill an instance's tasks. The kill counts as a failure, unless the instance is no longer needed (see Dismiss).
func (c *Cache) Kill(i *job.Instance) {
	c.Enter(i, job.Killing)
	for _, id := range i.TaskIDs() {
		c.Out.Kill = append(c.Out.Kill, step.Task{ID: id, Agent: i.Agent})
	}
}

// End removes an instance.
func (c *Cache) End(i *job.Instance, phase job.Phase) {
	e := c.Jobs[i.Job]
	if i.Dismissed {
		phase = job.Stopped
	} else if phase == job.Succeeded && !e.mayFinish(i) {
		phase = job.Failed
	}
	c.Enter(i, phase)
	e.noteOutcome(i)
	delete(c.Instances, i.ID)
	c.volumes.RemoveWriter(i, e.TaskOf(i))
	c.volumes.Records.NoteEnded(i, e.TaskOf(i))
	// To keep the stored job small, keep only the first port. It's the only port that users see.
	kept := new(*i)
	kept.Ports = slices.Clone(i.Ports[:min(len(i.Ports), 1)])
	e.Ended, e.Revived = append(e.Ended, kept), false
	e.trimEnded()
	early := phase == job.Failed && c.isEarly(i)
	if early {
		e.Failures = min(e.Failures, maxEarlyFailures)
	}
	if i.Killed == job.GPUFailed && e.Spec().Type != job.Batch { // no retry is used, but users need to see why the service restarted
		e.LastFailure = kept
	}
	if phase == job.Failed || phase == job.Lost {
		e.LastFailure, e.Move = kept, Move{} // cancel any move: the failed instance's replacement can go anywhere
		refused := c.fleet.HasRefused(i.Agent)
		if (i.Revision == e.Current().Revision || e.Deployment.Phase != job.Running) && (phase == job.Lost && !refused || phase == job.Failed && !e.InArray(i)) {
			c.BackOff(e, i)
		}
	}
	if phase == job.Failed && !early && i.Revision == e.Current().Revision && e.Deployment.Phase.Active() {
		e.Deployment.Failures++
	}
	c.OnEnd(e, i)
}

// BackOff delays the job's next launch after repeated failures. Instances that were launched together count as one failure.
func (c *Cache) BackOff(e *Entry, i *job.Instance) {
	if i.Launched.Before(e.NotBefore) {
		return
	}
	if !i.Started.IsZero() && c.Now.Sub(i.Started) >= Proven {
		e.Failures = 0
	}
	e.Failures++
	e.NotBefore = c.Now.Add(DelayAfter(e.Failures, e.Spec().Restart))
}

// DelayAfter returns the backoff after a number of consecutive failures. There is no backoff after the first failure.
func DelayAfter(failures int, r *job.Restart) time.Duration {
	if failures < 2 || r.Delay.Value() == 0 {
		return 0
	}
	return time.Duration(min(float64(r.Delay.Value())*math.Pow(r.Factor, float64(failures-2)), float64(r.MaxDelay.Value())))
}

// WatchInstances handles the instances whose drain time, unreachable time or timeout has expired.
func (c *Cache) WatchInstances(e *Entry) {
	timeout := e.Spec().Restart.Timeout.Value()
	for _, i := range e.Instances {
		switch c.watchAnchored(e, i); {
		case i.Phase == job.Draining && c.Due(e, e.DrainEnd(i)) && c.Spend(e):
			c.Kill(i)
		case i.Phase.Active() && job.OutOfTouch(i):
			c.watchUnreachable(e, i)
		case inAttempt(i) && timeout > 0 && c.Due(e, i.Started.Add(timeout)) && c.Spend(e):
			c.Kill(i)
			i.Killed = job.TimedOut
			i.Message = "it took longer than the timeout of " + timeout.String()
		}
	}
}

// inAttempt reports whether an instance or one of its init steps is running.
func inAttempt(i *job.Instance) bool {
	return i.Phase == job.Running || i.Phase == job.Starting && !i.Started.IsZero()
}

// watchUnreachable gives up on an unreachable instance after its timeout. If the task comes back, it's killed as an unknown task.
func (c *Cache) watchUnreachable(e *Entry, i *job.Instance) {
	switch {
	case !c.MustAwait(i):
		if (!job.Live(i) || c.Due(e, i.Since.Add(e.Spec().Restart.Unreachable.Value()))) && c.Spend(e) {
			c.End(i, job.Lost)
		}
	case e.Spec().Type == job.System && !e.Stopped: // the instance blocks only its own agent, so don't report the whole job as waiting
		e.Stalled = true
	case c.volumes.MayWrite(i, e.VersionOf(i)):
		e.Stall(volume.WaitingFor(i))
	default:
		e.Stall(fmt.Sprintf("%s is unreachable, and may still run, so at_most_one holds back its replacement; wait for its agent, or make sure "+
			"that the machine is off, or else TWO copies will run, and then run: mezzo job abandon %s %.200s", i.ID, i.Job, i.Host))
	}
}

// MustAwait reports whether an unreachable instance blocks its replacement. If so, the replacement waits until the
// instance is known to have ended, or until a user abandons the instance.
func (c *Cache) MustAwait(i *job.Instance) bool {
	e := c.Jobs[i.Job]
	return e.Spec().AtMostOne && !c.fleet.HasSuccessor(i) || c.volumes.MayWrite(i, e.VersionOf(i))
}

// watchAnchored marks a job as waiting if an instance should move off its agent, but can't because its local volume is there.
func (c *Cache) watchAnchored(e *Entry, i *job.Instance) {
	if job.Live(i) && c.fleet.Leaving(i.Agent) && i.Reservation == "" && e.Anchored(i) {
		e.Stall(fmt.Sprintf("%s stays on %.200s, which is leaving, because its local volume is there; %s", i.ID, i.Host, e.MoveAdvice(i)))
	}
}
