package scheduler

import (
	"context"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Grants has the rights that a request gives to jobs, by job name. They are stored with the change, so that they can be revoked.
type Grants struct {
	Claims ClaimGrants
	// Heads has nil for a head whose author hasn't signed in.
	Heads map[string]*job.Grantor
}

// ClaimGrants has a ClaimGrant for each job that makes claims, by name.
type ClaimGrants map[string]ClaimGrant

// ClaimGrant has the arguments of job.Claims.Renewed.
type ClaimGrant struct{ Made, Exempt []string }

type grantsKey struct{}

// WithGrants makes a team's SubmitNormalized and Rollback store some grants if they succeed.
func WithGrants(ctx context.Context, g Grants) context.Context {
	return context.WithValue(ctx, grantsKey{}, g)
}

// granting returns a call that also stores the grants of a request.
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

// SetClaims replaces the Claims of a team's job. It returns ErrStale if a request has changed them since the job was read. Other
// changes don't count, or a team could keep a host by scaling its job nonstop.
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
