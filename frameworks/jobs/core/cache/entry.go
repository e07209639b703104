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

// WaitingForOld is why a gang waits even though it has room.
const WaitingForOld = "waiting for its old instances to end"

// Entry is a job with its instances. Only the job is stored.
type Entry struct {
	job.Job

	// Instances may include ended instances until the job's next review.
	Instances []*job.Instance
	// Demands has the missing instances. Each review makes them anew.
	Demands []*placement.Demand
	// Wake is when the job has to be reviewed again, or zero.
	Wake time.Time
	// Size is the total size of the job's versions, in bytes.
	Size int
	// InReview is set while the job waits for a review.
	InReview bool
	// Revived is set if offers have been revived since the demands last changed.
	Revived bool
	// Stalled is set if the job waits for a change of the agents, even without demands.
	Stalled bool
	// Move is the instance that rebalancing replaces, if any.
	Move Move
	// Blocked is when instances with old files first couldn't get replacements, or zero.
	Blocked time.Time
	// PerMachine is the Demand.PerMachine of the latest demand for members.
	PerMachine int
	// Packing is the job's wait for the offer where it packs best.
	Packing Packing
	// Returning is when instances with kept ports began to wait for their previous agents, or zero.
	Returning time.Time
	// Amended is when volumes were last added for the VOLUME paths of the job's image.
	Amended time.Time
	// Killing is the time until which an agent may still be killing a task that the master has reported as gone.
	Killing time.Time
	// FirstSince is when the job became first in the queue, or zero. It's reset whenever the job launches an instance.
	FirstSince time.Time
	// GPUFailures has the recent times at which an instance lost its GPU, and was replaced without using a retry.
	GPUFailures []time.Time

	stored job.Job
}

// Move is an instance that should be replaced on another agent. If the replacement takes too long, the instance stays.
type Move struct {
	Instance, Agent string
	Until           time.Time
}

// Packing is when a job first had room for its missing instances, and the agent whose offer it waits for, if any.
type Packing struct {
	Since time.Time
	Agent string
}

// Wanting reports whether the job needs offers.
func (e *Entry) Wanting() bool {
	return slices.ContainsFunc(e.Demands, func(d *placement.Demand) bool { return len(d.Indexes) > 0 })
}

// Stall marks a job as waiting for the agents to change. why becomes its reason for waiting, unless it has a better one.
func (e *Entry) Stall(why string) {
	if e.Stalled = true; e.Waiting == "" || e.Waiting == job.WaitingForOffers || e.Waiting == WaitingForOld {
		e.Waiting = why
	}
}

// Anchored reports whether an instance would be replaced on its own agent, so that moving it is no use.
func (e *Entry) Anchored(i *job.Instance) bool {
	return i.Reservation != "" || e.Spec().Type != job.System && e.TaskOf(i).HasVolume(job.Volume.Local)
}

// MoveAdvice says how to get an Anchored instance without persistent volumes off its agent. One command moves all of its volumes.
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

// CanGoBack reports whether there is a stable version whose instances differ from the current version's.
func (e *Entry) CanGoBack() bool {
	stable := e.Version(e.Stable)
	return stable != nil && stable.Revision != e.Current().Revision
}

// ForgetFailures ends the pause after failures.
func (e *Entry) ForgetFailures() { e.Failures, e.NotBefore = 0, time.Time{} }

// Unrendered returns why a version's instances can't be launched yet, or "" if they can.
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

// SetRendering replaces the files of a revision.
func (c *Cache) SetRendering(e *Entry, r *job.Rendering) {
	if old := e.Rendering(r.Revision); !reflect.DeepEqual(old, r) {
		e.Renderings = append(slices.DeleteFunc(slices.Clone(e.Renderings), func(o *job.Rendering) bool { return o == old }), r)
		c.Out.Added += r.Size()
		c.Touch(e)
	}
}

// passOnReplaced saves a service instance's count of replacements for its successor, if the next phase means that the
// instance has failed or is lost. It can't wait for the end, because the successor may start before that.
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

// TakeReplaced returns how many failed instances a new instance follows, for Instance.Replaced.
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
		e.Replaced = nil // as in the store
	}
	return n
}

// ForgetReplaced drops the counts that no instance of a new deployment will take.
func (e *Entry) ForgetReplaced() {
	maps.DeleteFunc(e.Replaced, func(s job.Slot, _ int) bool { return e.Stopped || !s.Of(e.Current().Revision) })
	if len(e.Replaced) == 0 {
		e.Replaced = nil
	}
}
