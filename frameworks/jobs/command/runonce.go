package command

import (
	"context"
	"fmt"
	"net/http"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/internal/jobtask"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// RunOnce runs a task as a one-off job; see jobtask.Runner. If the user has no team, the error is jobtask.ErrNoTeam.
func (s Session) RunOnce(ctx context.Context, request jobtask.OneOff, started jobtask.Started) (*mesos.TaskStatus, error) {
	o := oneOff{app: s.app, wait: request.Wait, quiet: request.Quiet, ended: request.Ended}
	o.spec, o.secrets = runSpec(request)
	if err := o.spec.Normalize(); err != nil {
		return nil, err
	}
	if err := s.sendUploads(ctx, ".", []job.Spec{o.spec}); err != nil {
		return nil, err
	}
	if err := o.start(ctx); err != nil {
		// Only somebody with a team is told that the job doesn't exist.
		if _, why := s.statusOf(ctx, o.spec.Name); why != nil && ctx.Err() == nil && !leader.IsStatus(why, http.StatusNotFound) {
			return nil, fmt.Errorf("%w: %w", jobtask.ErrNoTeam, why)
		}
		return nil, err
	}
	return o.finish(ctx, started)
}
