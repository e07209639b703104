package core

import (
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// passOnReplaced keeps the Replaced of a service's instance for its successor, if its next phase means that it has failed or is lost.
// The successor can start before the instance has ended.
func (e *entry) passOnReplaced(i *job.Instance, next job.Phase) {
	goesOn := next == job.Starting || next == job.Running || next == job.Unreachable
	if !live(i) || goesOn || i.Dismissed || e.spec().Type == job.Batch {
		return
	}
	if e.Replaced == nil {
		e.Replaced = map[job.Slot]int{}
	}
	e.Replaced[i.Slot()] = i.Replaced + 1
}

// takeReplaced returns the Replaced of a new instance.
func (e *entry) takeReplaced(i *job.Instance) int {
	switch run := e.LastRun(); {
	case e.inArray(i):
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

// forgetReplaced drops the counts that no instance of a new deployment will take.
func (e *entry) forgetReplaced() {
	maps.DeleteFunc(e.Replaced, func(s job.Slot, _ int) bool { return e.Stopped || !s.Of(e.Current().Revision) })
	if len(e.Replaced) == 0 {
		e.Replaced = nil
	}
}
