package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type grantsKey struct{}

// WithGrants adds grants to ctx. If a Team.SubmitNormalized or Team.Rollback call with the new context succeeds, it stores the grants.
func WithGrants(ctx context.Context, g job.Grants) context.Context {
	return context.WithValue(ctx, grantsKey{}, g)
}

// granting wraps a call into core.Core. If the call succeeds, the wrapper also stores any grants that WithGrants added to ctx.
func granting(ctx context.Context, call func(*core.Core) (job.Receipt, error)) func(*core.Core) (job.Receipt, error) {
	grants, _ := ctx.Value(grantsKey{}).(job.Grants)
	return func(c *core.Core) (job.Receipt, error) {
		r, err := call(c)
		if err == nil {
			c.Grant(r, grants)
		}
		return r, err
	}
}

// SetClaims replaces a job's Claims. Pass the job as the caller last saw it. If its claims have changed since then, SetClaims returns
// ErrStale. Other changes to the job don't cause ErrStale. If they did, a team could keep a revoked host name by scaling its job nonstop.
func (t *Team) SetClaims(ctx context.Context, read *job.Job, claims *job.Claims) error {
	_, err := ask(ctx, t, func(c *core.Core) (none struct{}, _ error) {
		if now := c.Job(read.Name); now == nil || !now.Claims.Equal(read.Claims) {
			return none, ErrStale
		}
		c.SetClaims(read.Name, claims)
		return none, nil
	})
	return err
}
