package core

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// restartDependents gives a service a new revision if the submission replaces a dependency that the service marked `restart = true`.
// It returns the given versions, followed by a new version for each restarted service that wasn't in the submission.
func (c *Core) restartDependents(s job.Submission, versions []*job.Version) []*job.Version {
	next := map[string]*job.Version{}
	var replaced []*cache.Entry
	for _, v := range versions {
		next[v.Spec.Name] = v
		if e := c.cache.Jobs[v.Spec.Name]; e != nil && (e.Stopped || v.Revision != e.Current().Revision) {
			replaced = append(replaced, e)
		}
	}
	for n := 0; n < len(replaced); n++ {
		for _, e := range c.cache.Dependents(replaced[n]) {
			v := next[e.Name]
			if v == nil {
				v = new(*e.Current())
				v.Spec, v.Author = c.cache.WithoutPurged(v.Spec), s.Author
			}
			keepsRunning := !e.Stopped && v.Spec.Type != job.Batch && v.Revision == e.Current().Revision
			if !keepsRunning || !v.Spec.DependencyOn(replaced[n].Name).Restart || slices.Contains(s.Stop, e.Name) {
				continue
			}
			v.Revision, v.Reason = 0, "restarted with "+replaced[n].Name
			replaced = append(replaced, e)
			if next[e.Name] == nil {
				next[e.Name], versions = v, append(versions, v)
			}
		}
	}
	return versions
}
