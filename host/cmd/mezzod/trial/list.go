package trial

import (
	"context"
	"net/http"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// Job is the part of a job's status that says what a drain does to the job.
type Job struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Anchored  bool   `json:"anchored"`
	Clustered bool   `json:"clustered"`
	Wanted    int    `json:"wanted"`
	Serving   int    `json:"serving"`

	api jobsAPI
}

// Jobs returns the jobs of all teams.
func Jobs(ctx context.Context, login *leader.Client) (all []Job, _ error) {
	api, err := findScheduler(ctx, login)
	if err != nil {
		return nil, err
	}
	for _, api.team = range api.teams {
		var jobs []Job
		if err := api.call(ctx, "/v1/jobs", nil, &jobs); err != nil {
			return nil, err
		}
		for _, j := range jobs {
			j.api = api
			all = append(all, j)
		}
	}
	return all, nil
}

// String returns TEAM/JOB.
func (j Job) String() string { return j.api.team + "/" + j.Name }

// Instances returns the job's instances, or none if the job was removed in the meantime.
func (j Job) Instances(ctx context.Context) ([]Instance, error) {
	var status jobStatus
	err := j.api.call(ctx, "/v1/jobs/"+j.Name, nil, &status)
	if leader.IsStatus(err, http.StatusNotFound) {
		return nil, nil
	}
	return status.Instances, err
}
