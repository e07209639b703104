package scheduler

import (
	"cmp"
	"context"
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// RollBackGroup brings a group back to an earlier release. It refuses if that release's images or uploads have been dropped.
func (t *Team) RollBackGroup(ctx context.Context, back job.GroupRollback) (job.Receipt, error) {
	s := job.Submission{Stop: back.Stop}
	for _, v := range back.Versions {
		s.Jobs = append(s.Jobs, v.Spec)
	}
	if err := cmp.Or(t.checkImages(ctx, s.Jobs), t.checkUploads(ctx, s.Jobs)); err != nil {
		return job.Receipt{}, fmt.Errorf("roll back to release %d: %w", back.Target.Number, err)
	}
	routes := &claim{t}
	defer routes.release()
	return ask(ctx, t, granting(ctx, func(c *core.Core) (job.Receipt, error) {
		if err := routes.take(s); err != nil {
			return job.Receipt{}, err
		}
		return c.RollBackGroup(back)
	}))
}
