package command

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

type ownerFilter struct {
	mine  bool
	owner string
}

func (f *ownerFilter) addFlags(c *cobra.Command) {
	c.Flags().BoolVar(&f.mine, "mine", false, "list only the jobs that you have started")
	c.Flags().StringVar(&f.owner, "owner", "", "list only the jobs that this `PERSON` has started")
	c.MarkFlagsMutuallyExclusive("mine", "owner")
}

func (f *ownerFilter) isSet() bool { return f.mine || f.owner != "" }

func (f *ownerFilter) hides(owner string, mine bool) bool {
	return f.mine && !mine || f.owner != "" && f.owner != owner
}

func (f *ownerFilter) apply(all []api.Status) []api.Status {
	return slices.DeleteFunc(all, func(s api.Status) bool { return f.hides(s.Owner, s.Mine) })
}

// othersRuns checks the named jobs, and returns the batch jobs that another person is running. It ignores errors, because
// a user may be allowed to run jobs but not to view them. Any other problem will show up when the jobs are submitted.
func (a *app) othersRuns(ctx context.Context, names []string) []api.Status {
	var all []api.Status
	if len(names) == 1 { // fetch just this job, so that a script that submits jobs one by one doesn't list all jobs each time
		all = make([]api.Status, 1)
		_ = a.client.Get(ctx, "/v1/jobs/"+url.PathEscape(names[0])+"?brief", &all[0])
	} else if len(names) > 1 {
		_ = a.client.Get(ctx, "/v1/jobs", &all)
	}
	return slices.DeleteFunc(all, func(s api.Status) bool {
		isRunning := s.Type == job.Batch && s.LastRun().Phase.Active()
		return !isRunning || s.Mine || s.Owner == "" || !slices.Contains(names, s.Name)
	})
}

func (a *app) warnOfOthersRuns(ctx context.Context, names []string) {
	for _, s := range a.othersRuns(ctx, names) {
		warnOfRun(s)
	}
}

func warnOfRun(s api.Status) {
	warn("warning: %s has started job %s, and its run hasn't ended", s.Owner, s.Name)
}

// guardOthersRuns returns an error if a submission would end another person's run. It just warns if force is set or if
// the job is probably shared on purpose. Cron jobs, jobs in a group and jobs that a deployer submits all count as shared.
func (a *app) guardOthersRuns(ctx context.Context, submission job.Submission, force bool) error {
	var names []string
	migrations := migrationsOf(submission)
	for _, spec := range submission.Jobs {
		if spec.Type == job.Batch && !migrations[spec.Name] { // a release waits for a migration
			names = append(names, spec.Name)
		}
	}
	for _, s := range a.othersRuns(ctx, names) {
		switch {
		case s.Person != "": // this is a personal job, so the scheduler does its own access check, which --force can't override
		case force || !s.NextRun.IsZero() || strings.Contains(s.Name, "/") || a.isDeployer(ctx, s.Name):
			warnOfRun(s)
		case a.isUnchanged(ctx, submission, s.Name): // an unchanged job's run continues
		default:
			return fmt.Errorf("%s has started job %s, and its run hasn't ended; give your job another name, or pass --force to replace that run",
				s.Owner, s.Name)
		}
	}
	a.warnOfOthersRuns(ctx, submission.Stop)
	return nil
}

func (a *app) isUnchanged(ctx context.Context, submission job.Submission, name string) bool {
	var plans []job.Plan
	_ = a.client.Post(ctx, "/v1/plan", submission, &plans) // if the request fails, the job counts as changed
	return slices.ContainsFunc(plans, func(p job.Plan) bool { return p.Job == name && len(p.Changes) == 0 })
}

// isDeployer guesses whether the caller is a deployer rather than a member. A caller who may not stop the job counts as a deployer.
func (a *app) isDeployer(ctx context.Context, name string) bool {
	var refusals map[string]string
	return a.client.Get(ctx, "/v1/refusals/"+url.PathEscape(name), &refusals) == nil && refusals["stop"] != ""
}
