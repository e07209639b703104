package queue

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/placement"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Limiter holds back instances that would exceed their owner's per-person limit, or that need a resource whose monthly budget is spent.
type Limiter struct {
	cache *cache.Cache
	// limit is what each person may use. A resource's limit is 0 once its budget is used up. spent lists the used-up budgets.
	limit fleet.Amounts
	spent []job.Budget
	// used maps each person to their usage. It's nil while nothing is limited.
	used map[string]fleet.Amounts
}

// Set replaces the per-person limit and the team's budgets. It also recounts everyone's usage, because jobs can change owners.
func (l *Limiter) Set(personLimit map[string]float64, budgets []job.Budget) {
	before := l.limit
	l.limit, l.spent, l.used = fleet.LimitOf(personLimit), nil, nil
	for _, b := range budgets {
		if n := slices.Index(fleet.AmountNames[:], b.Resource); n >= 0 && b.Left == 0 {
			l.limit[n], l.spent = 0, append(l.spent, b)
		}
	}
	if l.limit != before {
		l.cache.Out.Revive = true
		l.cache.TouchAll((*cache.Entry).Wanting)
	}
	if l.limit == fleet.Unlimited() {
		return
	}
	l.used = map[string]fleet.Amounts{}
	for _, i := range l.cache.Instances {
		e := l.cache.Jobs[i.Job]
		l.count(e, e.TaskOf(i), 1)
	}
}

// count adds n instances to the usage of a job's owner; n can be negative. The owner may have changed, so usage is clamped at 0.
func (l *Limiter) count(e *cache.Entry, t *job.Task, n int) {
	if l.used != nil && isLimited(e.Spec()) {
		l.used[e.Owner()] = l.used[e.Owner()].Plus(amountsOf(t).Times(n)).Minus(fleet.Amounts{})
	}
}

func isLimited(s *job.Spec) bool { return s.Type != job.System && !s.RunsRestic() }

// amountsOf returns what a task needs, counting a shared GPU as a fraction.
func amountsOf(t *job.Task) fleet.Amounts {
	need := fleet.NeedOf(t)
	return need.Amounts.Plus(fleet.Amounts{fleet.GPUs: need.Part})
}

// admits returns how many of a demand's instances may start now.
func (l *Limiter) admits(e *cache.Entry, d *placement.Demand) int {
	s, wanted := &d.Version.Spec, len(d.Indexes)
	if l.used == nil || !isLimited(s) {
		return wanted
	}
	n := timesIn(l.limit.Minus(l.used[e.Owner()]), amountsOf(&s.Task))
	if s.Gang && n < wanted {
		return 0
	}
	return min(wanted, max(n, l.established(e, s)-len(d.Peers)))
}

// established returns how many instances a service has already had running. The service may replace that many even if its
// owner is over the limit. The result is 0 if the new spec needs more of a limited resource than the stable spec does.
func (l *Limiter) established(e *cache.Entry, next *job.Spec) int {
	stable := e.Version(e.Stable)
	if stable == nil || !stable.Time.After(e.StopTime) {
		return e.Deployment.Healthy
	}
	for n, more := range amountsOf(&next.Task).Minus(amountsOf(&stable.Spec.Task)) {
		if more > 0 && l.limit[n] != fleet.Unlimited()[n] {
			return 0
		}
	}
	return max(e.Deployment.Healthy, l.cache.CountOf(&stable.Spec))
}

// holdBack records why none of a demand's instances may start.
func (l *Limiter) holdBack(e *cache.Entry, d *placement.Demand) {
	e.Waiting, e.FirstSince = l.explain(e.Owner(), d), time.Time{}
	// Advance Progress so that the deployment doesn't miss its deadline while it waits. Do it rarely, because each change is stored.
	if e.Deployment.Phase == job.Running && l.cache.Due(e, e.Deployment.Progress.Add(cmp.Or(e.Spec().Update.Deadline.Value()/2, time.Hour))) {
		e.Deployment.Progress = l.cache.Now
	}
}

func (l *Limiter) explain(owner string, d *placement.Demand) string {
	need := amountsOf(&d.Version.Spec.Task)
	if d.Version.Spec.Gang {
		need = need.Times(len(d.Indexes))
	}
	for _, b := range l.spent {
		if need[slices.Index(fleet.AmountNames[:], b.Resource)] > 0 {
			return fmt.Sprintf("the team has spent this month's budget for %s; the job waits until %s UTC, or until the budget is raised",
				b.Resource, b.Until.Format(time.DateOnly))
		}
	}
	var why string
	for n, name := range fleet.AmountNames {
		if need[n] > l.limit[n] {
			return fmt.Sprintf("the job can never start: it needs %v %s at once, and the team's person_limit is %v", need[n], name, l.limit[n])
		}
		if need[n] > 0 && need[n]+l.used[owner][n] > l.limit[n] {
			why = fmt.Sprintf("waiting for other instances of %s to end, because the team's person_limit is %v %s", owner, l.limit[n], name)
		}
	}
	return why
}
