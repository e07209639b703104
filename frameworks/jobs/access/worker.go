package access

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

var opMarkIdle = operation{authorizer.DispatchJob, "idle", "MARK_IDLE", "mark idle dispatches of"}

// Dispatches returns the dispatches of a job that the caller may view. The caller must be able to view the job itself, too.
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

// MarkIdle marks which dispatches of a job are idle. Only denials go to the audit log, because a head sends this
// request every few seconds, and it neither starts nor stops anything.
func (t *Team) MarkIdle(ctx context.Context, name string, ids []string) error {
	state := t.state()
	if _, err := t.allow(ctx, state, t.only(opMarkIdle, name, "")(state)); err != nil {
		return err
	}
	return scheduler.MarkIdle(ctx, t.team, name, ids)
}

// RenewLease renews a job's lease. That needs the right to stop the job, since the lease decides when it ends. Only denials are audited.
func RenewLease(ctx context.Context, t *Team, name string) error {
	state := t.state()
	if _, err := t.allow(ctx, state, t.only(opStop, name, "")(state)); err != nil {
		return err
	}
	return scheduler.RenewLease(ctx, t.team, name)
}
