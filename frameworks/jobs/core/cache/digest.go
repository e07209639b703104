package cache

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// AddDigests gives a job's versions the digests that they lack. Their revisions stay, so no instance is replaced. Earlier versions get
// them too, since a rollback would have used the agents' copies of the same images.
func (c *Cache) AddDigests(e *Entry, digests job.Digests) {
	versions := make([]*job.Version, len(e.Versions))
	for n, old := range e.Versions {
		versions[n] = new(*old) // as in EditVolumes, the store needs copies of all
		versions[n].Spec.AddDigests(digests)
	}
	e.Versions, e.Size, e.Demands = versions, SizeOf(versions), nil // the demands have the old versions
	c.Out.Added += e.Size
	c.Touch(e)
}
