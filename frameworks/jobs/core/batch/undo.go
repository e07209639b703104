package batch

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Undo notes that the release of a job's last run is rolled back. Other jobs no longer wait for that run, and don't start because of it.
// If the run has an instance, it goes on.
func (rs *Runs) Undo(e *cache.Entry) {
	if !slices.ContainsFunc(e.Instances, job.Live) {
		rs.End(e, job.Stopped, "its release was rolled back")
	}
	e.Undone = e.LastRun().Number
	rs.cache.TouchDependents(e)
	rs.cache.Touch(e)
}
