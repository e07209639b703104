package access

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// Routes returns how the routes of a job that the caller may view are doing.
func (t *Team) Routes(j *job.Job) []job.RouteStatus { return t.team.RouteStatus(j) }
