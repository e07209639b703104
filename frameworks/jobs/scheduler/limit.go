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

// readLimits adds up the month's usage, which is too slow to do in the session's loop. The loop calls apply to give the limits to c.
func readLimits(t *Team, c *core.Core) (apply func()) {
	personLimit, budgets := SettingsOf(t).PersonLimit, Budgets(t)
	return func() { c.Queue.Limiter.Set(personLimit, budgets) }
}
