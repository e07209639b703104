package core

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// scaledCopy returns the job's current version with the count of spec, or nil unless the submission only scales that job. The copy
// keeps all that the version has resolved, such as its secrets' values. A stopped job isn't copied: it has missed changes of secrets.
func (c *Core) scaledCopy(s job.Submission, spec job.Spec) *job.Version {
	e := c.cache.Jobs[spec.Name]
	if e == nil || e.Stopped || s.Restart || !slices.Contains(s.Scaled, spec.Name) {
		return nil
	}
	v := *e.Current()
	v.Author, v.Reason, v.Sharing = s.Author, "scaled", new(e.Shares())
	v.Spec.Count, v.Spec.MaxParallel = spec.Count, spec.MaxParallel // a large count limits how many run at once
	// Marathon's API derives these from the request.
	v.Spec.Update, v.Spec.Meta, v.Spec.After = spec.Update, spec.Meta, spec.After
	v.Spec = c.cache.WithoutPurged(v.Spec)
	if v.Spec.ListedPeers() != e.Spec().ListedPeers() { // each instance has the list in a variable
		v.Revision = e.RevisionOf(&v)
	}
	if v.Spec.Type == job.Batch { // the new run belongs to whoever starts it
		v.Owner = cmp.Or(v.Spec.Person, s.Author)
	}
	return &v
}
