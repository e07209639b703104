package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Grants has the rights that a request gives to jobs, by job name. The rights are stored with the jobs, so that they can be revoked.
type Grants struct {
	Claims ClaimGrants
	// Heads has the grantor of each head. The value is nil if the head's author hasn't signed in.
	Heads map[string]*job.Grantor
}

// ClaimGrants has a ClaimGrant for each job that makes claims, by name.
type ClaimGrants map[string]ClaimGrant

// ClaimGrant has the arguments for job.Claims.Renewed.
type ClaimGrant struct{ Made, Exempt []string }

type grantsKey struct{}

// WithGrants adds g to ctx. If Team.SubmitNormalized or Team.Rollback succeeds with the new context, it also stores g.
func WithGrants(ctx context.Context, g Grants) context.Context {
	return context.WithValue(ctx, grantsKey{}, g)
}

// granting wraps call so that it also stores the grants in ctx if it succeeds.
func granting(ctx context.Context, call func(*core.Core) (job.Receipt, error)) func(*core.Core) (job.Receipt, error) {
	grants, _ := ctx.Value(grantsKey{}).(Grants)
	return func(c *core.Core) (job.Receipt, error) {
		r, err := call(c)
		if err != nil {
			return r, err
		}
		for name, g := range grants.Claims {
			c.SetClaims(name, c.Job(name).Claims.Renewed(g.Made, g.Exempt))
		}
		for name, g := range grants.Heads {
			c.SetGrantor(name, g)
		}
		return r, nil
	}
}

// SetClaims replaces a job's Claims. read is the job as the caller saw it. SetClaims returns ErrStale if the claims have changed
// since then. It ignores other changes to the job, or else a team could hold on to a revoked host name by scaling its job nonstop.
func SetClaims(ctx context.Context, t *Team, read *job.Job, claims *job.Claims) error {
	_, err := ask(ctx, t, func(c *core.Core) (none struct{}, _ error) {
		if now := c.Job(read.Name); now == nil || !now.Claims.Equal(read.Claims) {
			return none, ErrStale
		}
		c.SetClaims(read.Name, claims)
		return none, nil
	})
	return err
}
