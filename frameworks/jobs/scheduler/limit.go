package scheduler

import (
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Budgets returns what is left of a team's monthly budgets.
func (t *Team) Budgets() []job.Budget {
	return t.State().Budgets(t.Name, t.Settings().Budget, time.Now().UTC())
}

// readLimits computes the team's limits outside the session's loop, because adding up the month's usage is slow. The
// loop then calls the returned function to pass the limits to the core.
func (t *Team) readLimits(c *core.Core) (apply func()) {
	personLimit, budgets := t.Settings().PersonLimit, t.Budgets()
	return func() { c.Queue.Limiter.Set(personLimit, budgets) }
}
