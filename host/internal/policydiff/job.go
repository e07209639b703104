package policydiff

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/host/internal/api/scheduler"
	"github.com/mezzo-cluster/mezzo/internal/cluster/team/group"
	"github.com/mezzo-cluster/mezzo/internal/server/remoteauth"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Jobs audits the job scheduler's stored jobs. Errors go into Report.JobsError.
func (d *Diff) Jobs(ctx context.Context, list func() ([]group.StoredJob, error)) {
	jobs, err := list()
	if err != nil {
		d.report.JobsError = err.Error()
	}
	for _, j := range jobs {
		if launches, err := launchesOf(j); err != nil {
			d.report.JobsError = fmt.Sprintf("job %s of team %s: %v", j.Name, j.Team, err)
		} else {
			d.job(ctx, j, launches)
		}
	}
}

func launchesOf(j group.StoredJob) (all []scheduler.Launch, _ error) {
	for _, text := range j.Questions {
		var q remoteauth.EncodedQuestion
		if err := json.Unmarshal(text, &q); err != nil {
			return nil, err
		}
		launches, err := scheduler.LaunchesOf(q)
		if err != nil {
			return nil, err
		}
		all = append(all, launches...)
	}
	return all, nil
}

// job counts a job by the worst change among its launches, because it needs them all.
func (d *Diff) job(ctx context.Context, j group.StoredJob, launches []scheduler.Launch) {
	var worst authorizer.Difference
	for _, l := range launches {
		d.askAbout(ctx, l, func(x authorizer.Difference, _ int) {
			if slices.Index(bestToWorst, x.Change) > slices.Index(bestToWorst, worst.Change) {
				worst = x
			}
		})
	}
	d.ask(ctx, func(_, _ []authorizer.Difference) {
		worst.Principal, worst.Object = j.Team, "job "+j.Name
		if g, _ := d.report.Jobs.add(worst); g != nil {
			g.Jobs = append(g.Jobs, j.Name)
		}
	})
}
