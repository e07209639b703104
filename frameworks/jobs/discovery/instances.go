package discovery

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// ByIndex returns a job's endpoints in the order of their instances' indexes, and those instances. It reports false if there is no such job.
func ByIndex(state *job.State, name string) (_ []Endpoint, _ []*job.Instance, found bool) {
	j := state.Job(name)
	if j == nil {
		return nil, nil, false
	}
	instances := listed(state.InstancesFrom(name, 0), -1)
	slices.SortStableFunc(instances, func(a, b *job.Instance) int { return a.Index - b.Index })
	return endpointsOf(j, instances), instances, true
}
