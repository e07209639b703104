package scheduler

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
)

// MarkIdle marks the given dispatches (runs of a parameterized job) as idle, and the job's other dispatches as busy.
func MarkIdle(ctx context.Context, t *Team, name string, ids []string) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.MarkIdle(name, ids) })
	return err
}

// RenewLease extends a job's lease to some time from now. It has no effect unless the job has Spec.Leased set.
func RenewLease(ctx context.Context, t *Team, name string, length time.Duration) error {
	_, err := ask(ctx, t, func(c *core.Core) (struct{}, error) { return struct{}{}, c.Runs.RenewLease(name, length) })
	return err
}
