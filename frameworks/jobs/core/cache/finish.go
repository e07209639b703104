package cache

import (
	"fmt"
	"maps"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// mayFinish reports whether an instance's exit code 0 counts as success. A service that is killed for being unhealthy always fails.
func (e *Entry) mayFinish(i *job.Instance) bool {
	return e.Spec().Type == job.Batch || e.VersionOf(i).Spec.Restart.When == job.OnFailure && i.Phase != job.Killing
}

// IsLastAttempt reports whether a service's instance has no retries left, so that a failure would be final.
func (e *Entry) IsLastAttempt(i *job.Instance) bool {
	r := e.VersionOf(i).Spec.Restart
	return r.When == job.OnFailure && r.Retries != nil && i.Replaced >= *r.Retries
}

// noteOutcome records the outcome if a service's instance has succeeded, or has failed with no retries left.
func (e *Entry) noteOutcome(i *job.Instance) {
	if e.Spec().Type == job.Service && (i.Phase == job.Succeeded || i.Phase == job.Failed && e.IsLastAttempt(i)) {
		if e.Outcomes == nil {
			e.Outcomes = map[job.Slot]job.Phase{}
		}
		e.Outcomes[i.Slot()] = i.Phase
		if delete(e.Replaced, i.Slot()); len(e.Replaced) == 0 {
			e.Replaced = nil // the store decodes an empty value as nil
		}
	}
}

// ForgetOutcomes lets a new deployment start finished indexes again. An index that succeeded stays finished if its task is unchanged.
func (e *Entry) ForgetOutcomes() {
	maps.DeleteFunc(e.Outcomes, func(s job.Slot, outcome job.Phase) bool {
		return outcome != job.Succeeded || e.Stopped || e.Outdated || !s.Of(e.Current().Revision) || e.Spec().Restart.When != job.OnFailure
	})
	if len(e.Outcomes) == 0 {
		e.Outcomes = nil
	}
}

// CountAsFinished keeps the instances of a service's current version from starting, as if they had all succeeded.
func (e *Entry) CountAsFinished() {
	if s := e.Spec(); s.Restart.When != job.OnFailure || *s.Count == 0 {
		return
	}
	e.Outcomes = map[job.Slot]job.Phase{}
	for index := range *e.Spec().Count {
		e.Outcomes[(&job.Instance{Revision: e.Current().Revision, Index: index}).Slot()] = job.Succeeded
	}
}

// GivenUp describes an index of the current version that has used up its retries. It returns "" if there is none.
func (e *Entry) GivenUp() string {
	if e.CountOutcomes(job.Failed) == 0 {
		return ""
	}
	return fmt.Sprintf("an instance has failed with no retries left (%s); to try again, run the job again", e.LastFailure.Message)
}
