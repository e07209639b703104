package discovery

import (
	"iter"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// A task gets no names or addresses of its team's containers that private networks keep it from.

// reaches reports whether the asker can connect to the instances of a task.
func (a asker) reaches(t *job.Task) bool { return !a.ownTeam || a.own == nil || a.own.Reaches(t) }

// reachesJob reports whether the asker can connect to a job, which can be nil. During an update, the old version counts, too.
func (a asker) reachesJob(j *job.Job) bool {
	if j == nil {
		return false
	}
	if a.reaches(&j.Spec().Task) {
		return true
	}
	stable := j.Version(j.Stable)
	return stable != nil && a.reaches(&stable.Spec.Task)
}

// instancesOf returns the instances of a job that the asker can connect to, beginning at any of them.
func (a asker) instancesOf(state *job.State, j *job.Job) iter.Seq[*job.Instance] {
	all, reached := state.InstancesFrom(j.Name, rand.N(1<<30)), map[int]bool{}
	for _, v := range j.Versions {
		reached[v.Revision] = a.reaches(&v.Spec.Task)
	}
	return func(yield func(*job.Instance) bool) {
		for i := range all {
			if reached[i.Revision] && !yield(i) {
				return
			}
		}
	}
}

// onlyReached removes the instances that the asker can't connect to from a match. If that leaves none, the name doesn't exist.
func (a asker) onlyReached(state *job.State, m match) match {
	reached, others := job.Split(m.instances, func(i *job.Instance) bool { return a.reaches(state.Job(i.Job).TaskOf(i)) })
	if len(reached) == 0 && len(others) > 0 {
		return match{}
	}
	m.instances = reached
	return m
}

// aliasedIn returns the jobs of a group that the asker knows by an alias.
func (a asker) aliasedIn(state *job.State, group, alias string) []*job.Job {
	return slices.DeleteFunc(state.JobsWithAlias(group, alias), func(j *job.Job) bool { return !a.reachesJob(j) || !a.knowsAs(j, alias) })
}

// knowsAs reports whether one of a job's aliases applies to the asker. An asker without private networks gets all of them, because
// it can be an old instance of the same project.
func (a asker) knowsAs(j *job.Job, alias string) bool {
	if a.own == nil || len(a.own.PrivateNetworks) == 0 || slices.Contains(j.Spec().Aliases, alias) {
		return true
	}
	return slices.ContainsFunc(j.Spec().Task.PrivateNetworks, func(n job.PrivateNetwork) bool {
		return a.own.IsOn(n.ID) && slices.Contains(n.Aliases, alias)
	})
}

// findOnSharedNetworks resolves a short name or an alias among the jobs on the asker's shared networks. The team's other names come
// first, so that a job can't take their requests by joining a network.
func (a asker) findOnSharedNetworks(state *job.State, dnsName string) (jobs []*job.Job) {
	if !a.ownTeam || a.own == nil || len(a.own.PrivateNetworks) == 0 || len(a.findAll(state, dnsName)) > 0 {
		return nil
	}
	for _, n := range a.own.PrivateNetworks {
		if !n.Shared {
			continue
		}
		found := state.JobsOnNetwork(n.ID, dnsName)
		if group, isDefault := strings.CutSuffix(n.ID, "_"+job.DefaultPrivateNetwork); isDefault && len(found) == 0 {
			found = a.findIn(state, strings.ReplaceAll(group, "_", "-"), dnsName) // that project may declare no networks
		}
		for _, j := range found {
			if !slices.Contains(jobs, j) {
				jobs = append(jobs, j)
			}
		}
	}
	return jobs
}
