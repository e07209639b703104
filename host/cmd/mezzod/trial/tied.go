package trial

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
)

// TiedJob is a job whose instances can't move to another machine: a batch job, or a service with local volumes.
type TiedJob struct {
	// Name is TEAM/JOB.
	Name      string     `json:"name"`
	Type      string     `json:"type"`
	Instances []Instance `json:"instances"`
}

// TiedJobs returns such jobs of all teams.
func TiedJobs(ctx context.Context, login *leader.Client) (tied []TiedJob, _ error) {
	api, err := findScheduler(ctx, login)
	if err != nil {
		return nil, err
	}
	type volume struct{ Jobs []string }
	for _, api.team = range api.teams {
		var volumes []volume
		var jobs []TiedJob
		if err := api.call(ctx, "/v1/volumes", nil, &volumes); err != nil {
			return nil, err
		}
		if err := api.call(ctx, "/v1/jobs", nil, &jobs); err != nil {
			return nil, err
		}
		for _, j := range jobs {
			hasVolume := slices.ContainsFunc(volumes, func(v volume) bool { return slices.Contains(v.Jobs, j.Name) })
			if j.Type != "batch" && (j.Type != "service" || !hasVolume) {
				continue
			}
			if err := api.call(ctx, "/v1/jobs/"+j.Name, nil, &j); err != nil {
				return nil, err
			}
			j.Name = api.team + "/" + j.Name
			tied = append(tied, j)
		}
	}
	return tied, nil
}
