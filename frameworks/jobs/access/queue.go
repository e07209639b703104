package access

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// forecastTime is how long WaitingJobs waits for a team's estimates.
const forecastTime = time.Second

// WaitingJob is a job that has fewer instances than it needs.
type WaitingJob struct {
	*job.Job

	Instances []*job.Instance
	// Position is 0 if the job isn't in the queue, and Start is zero if there is no estimate.
	Position int
	Start    time.Time
	// Launching is how many instances the scheduler is trying to place. It's 0 if the scheduler didn't answer in time.
	Launching int
}

// WaitingJobs returns the waiting jobs that the caller may view, queued jobs first. An outsider gets an empty list instead of an error.
func (t *Team) WaitingJobs(ctx context.Context) ([]WaitingJob, error) {
	state := t.state()
	jobs, err := t.visibleOf(ctx, slices.DeleteFunc(state.Jobs(), func(j *job.Job) bool { return !waits(j) }))
	if err != nil || len(jobs) == 0 || t.team.CheckOwner() != nil { // CheckOwner fails if the jobs belong to an earlier team of this name
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, forecastTime)
	defer cancel()
	missing, _ := t.team.Missing(ctx)
	var starts map[string]time.Time
	if slices.ContainsFunc(jobs, func(j *job.Job) bool { return j.Queued }) {
		starts, _ = t.team.Forecast(ctx) // ignore errors: the list is still useful without estimates
	}
	positions := state.Positions()
	all := make([]WaitingJob, len(jobs))
	for n, j := range jobs {
		all[n] = WaitingJob{j, state.Instances(j.Name), positions[j.Name], starts[j.Name], missing[j.Name]}
	}
	last := len(positions) + 1
	slices.SortStableFunc(all, func(a, b WaitingJob) int { return cmp.Or(a.Position, last) - cmp.Or(b.Position, last) })
	return all, nil
}

func waits(j *job.Job) bool { return !j.Stopped && (j.Queued || j.Waiting != "" && j.Wanted > 0) }

func (t *Team) visibleOf(ctx context.Context, jobs []*job.Job) (visible []*job.Job, _ error) {
	objects := make([]object, len(jobs))
	for n, j := range jobs {
		objects[n] = t.stored(j)
	}
	seen, err := t.sees(ctx, objects...)
	for n, v := range seen {
		if v.allowed {
			visible = append(visible, jobs[n])
		}
	}
	return visible, err
}
