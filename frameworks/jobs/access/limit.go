package access

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// decidePriorities denies steps that run a job above the team's max_priority, unless the caller is an owner or an
// admin. Restarts are exempt, and so are service updates that don't raise the priority.
func (t *Team) decidePriorities(steps []step, verdicts []verdict) {
	limit := t.team.Settings().MaxPriority
	if limit == nil || t.standing.Owner {
		return
	}
	for n, s := range steps {
		v := s.running()
		if v == nil || v.Spec.Priority <= *limit || !verdicts[n].allowed || s.operation == opRestart {
			continue
		}
		if j := t.state().Job(s.job); j != nil && j.Spec().Type == job.Service && v.Spec.Priority <= j.Spec().Priority {
			continue
		}
		verdicts[n].allowed = false
		verdicts[n].reason = fmt.Sprintf("its priority is %d, and only the team's owners may go above max_priority = %d", v.Spec.Priority, *limit)
	}
}

// Budgets returns what is left of a team's monthly budgets. It returns nil if the caller isn't in the team.
func (t *Team) Budgets() []job.Budget {
	if t.IsOutsider() || t.team.CheckOwner() != nil {
		return nil
	}
	return t.team.Budgets()
}
