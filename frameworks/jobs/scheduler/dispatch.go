package scheduler

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Dispatch starts a batch job from a parameterized job.
func (t *Team) Dispatch(ctx context.Context, name string, d job.Dispatch, author string) (job.Dispatched, error) {
	d.ID = cmp.Or(d.ID, NewDispatchID())
	r, err := ask(ctx, t, func(c *core.Core) (job.Dispatched, error) { return c.Dispatch(name, d, author) })
	if err == nil {
		t.Log.Info("job dispatched", "principal", author, "job", r.Job)
	}
	return r, err
}

// NewDispatchID returns a random job.Dispatch.ID.
func NewDispatchID() string { return strings.ToLower(rand.Text()[:10]) }
