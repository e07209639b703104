package access

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Refusals returns the reason for each action (stop, restart, scale, promote, rollback) that the caller may not perform
// on a job. It doesn't attempt the actions, so it writes no audit records.
func (t *Team) Refusals(ctx context.Context, name string) (map[string]string, error) {
	j, state, err := t.Job(ctx, name)
	if err != nil {
		return nil, err
	}
	refusals := map[string]string{}
	for change, steps := range map[string][]step{
		"stop":     t.stepsOf(state, Change{Submission: job.Submission{Stop: []string{name}}}),
		"restart":  t.stepsOf(state, Change{Submission: job.Submission{Jobs: []job.Spec{*j.Spec()}, Restart: true}}),
		"scale":    {t.onStored(state, opScale, name)},
		"promote":  {t.onStored(state, opPromote, name)},
		"rollback": t.rollbackSteps(state, name, job.Rollback{}),
	} {
		verdicts, err := t.decideSteps(ctx, steps)
		if err != nil {
			return nil, err
		}
		if n := slices.IndexFunc(verdicts, func(v verdict) bool { return !v.allowed }); n >= 0 {
			refusals[change] = t.explain(steps[n].verb+" "+steps[n].target, verdicts[n])
		}
	}
	return refusals, nil
}

// Usage measures a job's running instances. Pass it the job and the state that Team.Job returned.
func (t *Team) Usage(ctx context.Context, state *job.State, j *job.Job) job.Measurement {
	return t.team.Usage(ctx, state, j)
}

// PullProgress describes the pull of one of a job's images. Pass it the job and the state that Team.Job returned.
func (t *Team) PullProgress(ctx context.Context, state *job.State, j *job.Job) string {
	return t.team.PullProgress(ctx, state, j)
}

// LastDay returns a job's Prometheus metrics for the past day, if the caller may view the job.
func (t *Team) LastDay(ctx context.Context, name string) (job.Day, error) {
	j, _, err := t.Job(ctx, name)
	if err != nil {
		return job.Day{}, err
	}
	return t.team.Monitoring.LastDay(ctx, t.team.Name, j.Name)
}
