package cache

import (
	"maps"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// clone copies the parts of a job that are modified in place.
func clone(j job.Job) job.Job {
	j.Runs, j.Ended = slices.Clone(j.Runs), slices.Clone(j.Ended)
	j.Replaced, j.Outcomes = maps.Clone(j.Replaced), maps.Clone(j.Outcomes)
	for n := range j.Runs {
		r := &j.Runs[n]
		r.Attempts, r.Array.Again, r.Array.Failed = slices.Clone(r.Attempts), slices.Clone(r.Array.Again), slices.Clone(r.Array.Failed)
	}
	return j
}

// Collect adds copies of the changed jobs and instances to the step's output.
func (c *Cache) Collect() {
	for _, e := range step.Sorted(c.changed) {
		if reflect.DeepEqual(&e.Job, &e.stored) {
			continue
		}
		before := e.stored
		e.stored = clone(e.Job)
		j := e.stored
		j.Versions, j.Renderings = c.unstored(e, before.Versions), unstoredRenderings(e.Renderings, before.Renderings)
		c.dropStoredHistory(&j, &before)
		c.Out.Change.Jobs = append(c.Out.Change.Jobs, &j)
	}
	var events []job.Event
	for _, ev := range step.Sorted(c.edited) {
		if !reflect.DeepEqual(ev.Instance, ev.Before) {
			ev.Instance = new(*ev.Instance)
			events, c.Out.Change.Instances = append(events, ev), append(c.Out.Change.Instances, ev.Instance)
		}
	}
	c.Out.Events = append(events, c.Out.Events...)
	clear(c.changed)
	clear(c.edited)
}

// unstored returns the job's versions that aren't stored yet. It lists the already stored versions in Change.Kept, by
// number only. Otherwise, each update would rewrite the job's whole history, which would delay other teams' writes.
func (c *Cache) unstored(e *Entry, stored []*job.Version) (fresh []*job.Version) {
	var kept []int
	for _, v := range e.Versions {
		if slices.Contains(stored, v) {
			kept = append(kept, v.Number)
		} else {
			fresh = append(fresh, v)
		}
	}
	if len(fresh) > 0 && len(kept) > 0 { // without a new version, the job drops no old ones, so Kept isn't needed
		c.Out.Change.Kept = step.Union(c.Out.Change.Kept, map[string][]int{e.Name: kept})
	}
	return fresh
}

// dropStoredHistory replaces the runs and ended instances that are already stored with a reference to them. This keeps
// writes small: history is most of a job's size, and one small request can change 1,000 jobs.
func (c *Cache) dropStoredHistory(j, stored *job.Job) {
	h := job.History{Runs: overlap(stored.Runs, j.Runs), Ended: overlap(stored.Ended, j.Ended)}
	if h != (job.History{}) {
		j.Runs, j.Ended = j.Runs[h.Runs.Keep:], j.Ended[h.Ended.Keep:]
		c.Out.Change.History = step.Union(c.Out.Change.History, map[string]job.History{j.Name: h})
	}
}

// overlap returns the span of the old list that matches the beginning of the new list.
func overlap[T any](old, list []T) (s job.Span) {
	for n := range old {
		if s.Keep < len(list) && reflect.DeepEqual(&old[n], &list[s.Keep]) {
			s.Skip, s.Keep = n-s.Keep, s.Keep+1
		} else if s.Keep > 0 {
			break
		}
	}
	return s
}

// unstoredRenderings returns a copy of a job's rendered templates, to be stored in a job.Change. It returns nil if they haven't changed.
func unstoredRenderings(now, stored []*job.Rendering) []*job.Rendering {
	if slices.Equal(now, stored) {
		return nil
	}
	return append([]*job.Rendering{}, now...)
}
