package scheduler

import (
	"context"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// roleLimits returns the lowest quota limit and the lowest unused quota for each resource, across the team's role and its
// ancestors. To save a call to the master, it returns nil unless the team uses the queue or may have to move instances.
func (t *Team) roleLimits(ctx context.Context, agents []*fleet.Agent) (limits, unused map[string]float64, _ error) {
	if !mayMove(t.State(), agents) && !slices.ContainsFunc(t.State().Jobs(), func(j *job.Job) bool {
		waits := j.Waiting != "" && j.Wanted > 0
		return !j.Stopped && (waits || j.Current().Spec.Queues() || j.Current().Spec.Preemptible)
	}) {
		return nil, nil, nil
	}
	roles, err := t.ownRoles(ctx)
	limits, unused = map[string]float64{}, map[string]float64{}
	for _, role := range roles {
		for name, limit := range role.Quota.Limit {
			lower(limits, name, limit)
			lower(unused, name, limit-role.Quota.Consumed[name])
		}
	}
	return limits, unused, err
}

// mayMove reports whether a service has an instance on a deactivated agent, as during a drain.
func mayMove(state *job.State, agents []*fleet.Agent) bool {
	leaving := map[string]bool{}
	for _, a := range agents {
		if a.Deactivated && !a.Draining {
			leaving[a.ID] = true
		}
	}
	return len(leaving) > 0 && slices.ContainsFunc(state.Jobs(), func(j *job.Job) bool {
		return j.Current().Spec.Type == job.Service && slices.ContainsFunc(state.Instances(j.Name), func(i *job.Instance) bool { return leaving[i.Agent] })
	})
}

func lower(amounts map[string]float64, name string, to float64) {
	if known, found := amounts[name]; !found || to < known {
		amounts[name] = to
	}
}
