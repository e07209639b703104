package cache

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// WaitingForOld is the reason shown when a gang has room, but its old instances haven't ended yet.
const WaitingForOld = "waiting for its old instances to end"

// Entry is a job with its instances and scheduling state. The scheduling state is kept only in memory.
type Entry struct {
	job.Job

	// Instances may include ended instances until the job's next review.
	Instances []*job.Instance
	// Demands describes the instances that still need to be launched. Each review rebuilds it.
	Demands []*placement.Demand
	// Wake is when the job has to be reviewed again, or zero.
	Wake time.Time
	// Size is the total size of the job's versions, in bytes.
	Size int
	// InReview is set while the job is in the review queue.
	InReview bool
	// Revived is set if offers have been revived since the demands last changed.
	Revived bool
	// Stalled is set if the job must be reviewed when the agents change, even if it has no demands.
	Stalled bool
	// Move is the instance that is being replaced to rebalance the job, if any.
	Move Move
	// Blocked is when the job first got stuck replacing instances that have outdated files. It's zero if the job isn't stuck.
	Blocked time.Time
	// PerMachine is the last value of Demand.PerMachine. If that limit changes, offers that the job skipped must be requested again.
	PerMachine int
	// Packing tracks the job's wait for an offer from the agent with the best GPU fit.
	Packing Packing
	// Returning is the time when instances with kept ports began waiting to return to their previous agents. It may be zero.
	Returning time.Time
	// Amended is when the scheduler last added volumes to the job, to cover the VOLUME paths that its image declares.
	Amended time.Time
	// Killing is the time until which an agent may still be killing a task that the master has reported as gone.
	Killing time.Time
	// FirstSince is when the job became first in the queue, or zero. It's reset whenever the job launches an instance.
	FirstSince time.Time
	// GPUFailures has the times of recent GPU failures that didn't count against the job's retries.
	GPUFailures []time.Time

	stored job.Job
}

// Move is an instance that should be replaced on another agent. If the replacement isn't ready by Until, the instance stays.
type Move struct {
	Instance, Agent string
	Until           time.Time
}

// Packing records when a job first had room for its missing instances, and which agent's offer it's waiting for, if any.
type Packing struct {
	Since time.Time
	Agent string
}

// Wanting reports whether the job needs offers.
func (e *Entry) Wanting() bool {
	return slices.ContainsFunc(e.Demands, func(d *placement.Demand) bool { return len(d.Indexes) > 0 })
}

// Stall marks a job as blocked, so it's reviewed when the agent list changes. It sets e.Waiting, unless that has a more specific reason.
func (e *Entry) Stall(why string) {
	if e.Stalled = true; e.Waiting == "" || e.Waiting == job.WaitingForOffers || e.Waiting == WaitingForOld {
		e.Waiting = why
	}
}

// Anchored reports whether local data ties an instance to its agent. Such an instance can't be moved by replacing it.
func (e *Entry) Anchored(i *job.Instance) bool {
	return i.Reservation != "" || e.Spec().Type != job.System && e.TaskOf(i).HasVolume(job.Volume.Local)
}

// MoveAdvice returns the command that moves an Anchored instance with its local volumes. Don't call it for persistent volumes.
func (e *Entry) MoveAdvice(i *job.Instance) string {
	volumes := e.TaskOf(i).Volumes
	first := volumes[slices.IndexFunc(volumes, job.Volume.Local)]
	return fmt.Sprintf("to move it with its data, run: mezzo job volume move %.100s --on %.200s --to MACHINE", first.NameFor(i.Index), i.Host)
}

// InArray reports whether an instance belongs to the active run of an array.
func (e *Entry) InArray(i *job.Instance) bool {
	run := e.LastRun()
	return run.Phase == job.Running && run.Number == i.Run && run.Array.Count > 0
}

// CanGoBack reports whether the job can roll back, which requires a stable version whose revision differs from the current one.
func (e *Entry) CanGoBack() bool {
	stable := e.Version(e.Stable)
	return stable != nil && stable.Revision != e.Current().Revision
}

// ForgetFailures resets the job's failure count and launch backoff.
func (e *Entry) ForgetFailures() { e.Failures, e.NotBefore = 0, time.Time{} }

// Pausing returns the message that explains why the job won't launch instances until e.NotBefore.
func (e *Entry) Pausing() string { return "pausing after repeated failures: " + e.LastFailure.Message }

// Unrendered explains why a version's templates block its instances from launching. It returns "" if they don't block anything.
func (e *Entry) Unrendered(v *job.Version) string {
	r := e.Rendering(v.Revision)
	if r == nil && len(v.Spec.Task.Templates()) > 0 {
		return "its templates are being filled in"
	}
	for _, f := range cmp.Or(r, &job.Rendering{}).Files {
		if f.Since == 0 {
			return "it waits until its template works: " + f.Problem
		}
	}
	return ""
}

// SetRendering replaces a revision's rendered template files.
func (c *Cache) SetRendering(e *Entry, r *job.Rendering) {
	if old := e.Rendering(r.Revision); !reflect.DeepEqual(old, r) {
		e.Renderings = append(slices.DeleteFunc(slices.Clone(e.Renderings), func(o *job.Rendering) bool { return o == old }), r)
		c.Out.Added += r.Size()
		c.Touch(e)
	}
}

// passOnReplaced saves a service instance's count of consecutive failures (Replaced), so that its successor can inherit it. The
// successor may start before the old instance has ended, so the count is saved as soon as the old instance is about to fail or be lost.
func (c *Cache) passOnReplaced(i *job.Instance, next job.Phase) {
	e := c.Jobs[i.Job]
	goesOn := next == job.Starting || next == job.Running || next == job.Unreachable
	if !job.Live(i) || goesOn || i.Dismissed || e.Spec().Type == job.Batch {
		return
	}
	if e.Replaced == nil {
		e.Replaced = map[job.Slot]int{}
	}
	e.Replaced[i.Slot()] = i.Replaced
	if !c.isEarly(i) {
		e.Replaced[i.Slot()]++
	}
}

// TakeReplaced returns the value for a new instance's Replaced field: the number of failed instances that came before it.
func (e *Entry) TakeReplaced(i *job.Instance) int {
	switch run := e.LastRun(); {
	case e.InArray(i):
		return i.Failures
	case e.VersionOf(i).Spec.Gang:
		return run.Failures
	case i.Index < len(run.Attempts):
		return int(run.Attempts[i.Index])
	}
	n := e.Replaced[i.Slot()]
	if delete(e.Replaced, i.Slot()); len(e.Replaced) == 0 {
		e.Replaced = nil // the store decodes an empty value as nil
	}
	return n
}

// ForgetReplaced drops the failure counts in e.Replaced that don't apply to the new deployment's instances.
func (e *Entry) ForgetReplaced() {
	maps.DeleteFunc(e.Replaced, func(s job.Slot, _ int) bool { return e.Stopped || !s.Of(e.Current().Revision) })
	if len(e.Replaced) == 0 {
		e.Replaced = nil
	}
}
