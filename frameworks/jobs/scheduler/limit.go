package scheduler

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Budgets returns what is left of a team's monthly budgets.
func Budgets(t *Team) []job.Budget {
	return t.State().Budgets(t.Name, SettingsOf(t).Budget, time.Now().UTC())
}

// readLimits returns a function that gives a core the team's current limits. Adding up the month's usage is too slow for the loop.
func readLimits(t *Team, c *core.Core) (apply func()) {
	personLimit, budgets := SettingsOf(t).PersonLimit, Budgets(t)
	return func() { c.Queue.Limiter.Set(personLimit, budgets) }
}
