package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Grants has the rights that a request gives to jobs, by job name. The rights are stored with the jobs, so that they can be revoked.
type Grants struct {
	Claims ClaimGrants
	// Heads maps each head job (one that starts other jobs) to the user whose rights it uses. That's nil if the user isn't signed in.
	Heads map[string]*job.Grantor
}

// ClaimGrants maps job names to their ClaimGrant. It lists only the jobs that have routes or are front doors.
type ClaimGrants map[string]ClaimGrant

// ClaimGrant has the arguments for job.Claims.Renewed.
type ClaimGrant struct{ Made, Exempt []string }

type grantsKey struct{}

// WithGrants adds grants to ctx. If a Team.SubmitNormalized or Team.Rollback call with the new context succeeds, it stores the grants.
func WithGrants(ctx context.Context, g Grants) context.Context {
	return context.WithValue(ctx, grantsKey{}, g)
}

// granting wraps a call into core.Core. If the call succeeds, the wrapper also stores any grants that WithGrants added to ctx.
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

// SetClaims replaces a job's Claims. Pass the job as the caller last saw it. If its claims have changed since then, SetClaims returns
// ErrStale. Other changes to the job don't cause ErrStale. If they did, a team could keep a revoked host name by scaling its job nonstop.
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
