package access

import (
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var opMarkIdle = operation{authorizer.DispatchJob, "idle", "MARK_IDLE", "mark idle dispatches of"}

// Dispatches returns the runs of a parameterized job, except those that the caller may not view. The caller must be able to view the job.
func (t *Team) Dispatches(ctx context.Context, name string) ([]job.DispatchStatus, error) {
	source, state, err := t.Job(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := source.Spec().CheckParameterized(); err != nil {
		return nil, err
	}
	jobs, err := t.visibleOf(ctx, slices.DeleteFunc(state.Jobs(), func(j *job.Job) bool { return j.Spec().DispatchOf != name }))
	all := make([]job.DispatchStatus, len(jobs))
	for n, j := range jobs {
		instances := state.Instances(j.Name)
		all[n] = job.StatusOfDispatch(j, instances, t.Waiting(j, instances))
	}
	return all, err
}

// MarkIdle marks which runs of a parameterized job are idle. The job that uses them as workers sends this request every
// few seconds, and the request doesn't start or stop anything. So only denials go to the audit log.
func (t *Team) MarkIdle(ctx context.Context, name string, ids []string) error {
	state := t.state()
	if _, err := t.allow(ctx, state, t.only(opMarkIdle, name, "")(state)); err != nil {
		return err
	}
	return t.team.MarkIdle(ctx, name, ids)
}

// RenewLease renews a job's lease. The lease decides when the job ends, so the caller needs the right to stop the job.
// Only denials are audited.
func (t *Team) RenewLease(ctx context.Context, name string, length time.Duration) error {
	state := t.state()
	if _, err := t.allow(ctx, state, t.only(opStop, name, "")(state)); err != nil {
		return err
	}
	return t.team.RenewLease(ctx, name, length)
}
