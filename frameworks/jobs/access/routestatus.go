package access

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// Routes returns the status of a job's routes. j must be a job that the caller may view.
func (t *Team) Routes(j *job.Job) []job.RouteStatus { return t.team.RouteStatus(j) }
