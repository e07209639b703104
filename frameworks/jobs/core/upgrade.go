package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// oldUsers returns the instances that may have used a job's local volumes, oldest first. It's for jobs stored without volume locations.
func (c *Core) oldUsers(e *cache.Entry) []*job.Instance {
	ran, _ := job.Split(e.Ended, func(i *job.Instance) bool { return !i.Started.IsZero() && e.VersionOf(i) != nil && e.Anchored(i) })
	active, _ := job.Split(e.Instances, func(i *job.Instance) bool { return i.Phase.Active() && e.Anchored(i) })
	slices.SortStableFunc(active, func(a, b *job.Instance) int { return a.Launched.Compare(b.Launched) })
	alive, ending := job.Split(active, job.Live)
	return slices.Concat(ran, ending, alive)
}

// renumberOld upgrades a service that was stored without its volumes' locations. If such a service was scaled down, an instance's index
// may be too high for the count, and no replacement would get that instance's data. So renumberOld moves the most recent
// instances to indexes below the count. Call it before the job's first review, which would end those instances.
func (c *Core) renumberOld(e *cache.Entry) {
	if e.Settled || e.Spec().Type != job.Service {
		return
	}
	var latest []*job.Instance
	n, seen := *e.Spec().Count, map[int]bool{}
	for _, i := range slices.Backward(c.oldUsers(e)) {
		if !seen[i.Index] && (len(latest) < n || job.Live(i)) {
			latest, seen[i.Index] = append(latest, i), true
		}
	}
	free := job.FreeIndexes(latest, 0, n, nil)
	for _, i := range latest {
		if i.Index < n || len(free) == 0 || free[0] >= n {
			continue
		}
		if at := slices.Index(e.Ended, i); at >= 0 {
			i = new(*i) // copy the instance before changing it, because it's shared with the store
			e.Ended[at] = i
		} else {
			c.cache.Edit(i)
		}
		i.Index, free = free[0], free[1:]
	}
}

// settleOld records the volume locations of a job that was stored without any. It uses the agents where the instances run or last ran.
func (c *Core) settleOld(e *cache.Entry) {
	for _, i := range e.Instances {
		if i.Phase.Active() && e.TaskOf(i).HasVolume(volume.Named) {
			c.cache.Edit(i)
			i.AgentPort = c.Fleet.Locate(i.Home()).Port
		}
	}
	for _, i := range c.oldUsers(e) {
		if n := *e.Spec().Count; i.Phase.Active() || i.Index < n || n == 0 {
			at := *i
			at.AgentPort = c.Fleet.Locate(i.Home()).Port
			c.volumes.Settle(&e.Job, &at, e.VersionOf(i), false)
			c.cache.Touch(e)
		}
	}
}
