package core

import (
	"fmt"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const stopsFirst = "the old instance stops before the new one starts, because "

// findGaps returns the value of job.Receipt.Gaps for some versions. Call it before they are deployed.
func (c *Core) findGaps(versions ...*job.Version) (gaps map[string]string) {
	for _, v := range versions {
		e := c.cache.Jobs[v.Spec.Name]
		if e == nil || *v.Spec.Count == 0 && v.Spec.Type == job.Service {
			continue
		}
		alive, _ := job.Split(e.Instances, job.Live)
		kept, old := job.Split(alive, func(i *job.Instance) bool { return i.Revision == v.Revision })
		if gap := c.gapOf(e, v, kept, old); gap != "" {
			gaps = job.Merge(gaps, map[string]string{e.Name: gap})
		}
	}
	return gaps
}

// gapOf says why an update leaves a job, or one of its members, without a running instance for a while. It returns "" if it doesn't.
func (c *Core) gapOf(e *cache.Entry, v *job.Version, kept, old []*job.Instance) string {
	s := &v.Spec
	if len(old) == 0 || s.Type == job.Batch {
		return ""
	}
	if v.CutsOff(e.TaskOf(old[0])) {
		return "all old instances stop before the new ones start, because private networks keep the two apart"
	}
	if note := noteOnClash(e, v, old); note != "" {
		return note
	}
	switch {
	case s.Update.Strategy != job.Rolling:
		return ""
	case s.Type == job.System && *s.Update.MaxSurge == 0:
		return stopsFirst + "a system job has one instance on each agent"
	case s.Type == job.System:
		return ""
	case s.Task.Resident():
		return stopsFirst + "both need its persistent volumes"
	case s.Update.MaxUnavailable >= c.Rollouts.Wanted(s):
		return stopsFirst + whyNoneStays(s)
	case s.Update.MaxUnavailable == 0 && slices.ContainsFunc(old, c.Rollouts.Crowding(e, v, old, kept)):
		return stopsFirst + "there is no room for both on the agent with their local volume"
	}
	return ""
}

// whyNoneStays explains an update that may stop all instances at once.
func whyNoneStays(s *job.Spec) string {
	if s.Task.KeepsPorts() {
		return "the new one needs its published port"
	}
	return fmt.Sprintf("max_unavailable is %d; see docs/job-updates.md#updates-with-a-gap", s.Update.MaxUnavailable)
}

// noteOnClash says if old instances have to end before new ones start.
func noteOnClash(e *cache.Entry, v *job.Version, old []*job.Instance) string {
	if v.Spec.AtMostOne {
		return "each old instance stops before its replacement starts, because the job has at_most_one"
	} else if v.Spec.NamesMembers() {
		return "each old instance stops before its replacement starts, because the job has member_env or peers"
	}
	for _, i := range old {
		volume := volume.Clash(e.VersionOf(i), v)
		if volume == nil {
			continue
		}
		note := stopsFirst + fmt.Sprintf("both write to the volume %.100q, which isn't shared", volume.Name)
		if v.Spec.Update.Strategy != job.Rolling {
			note += "; so the instances on trial take the place of old ones, and get requests"
		}
		return note
	}
	return ""
}
