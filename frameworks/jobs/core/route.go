package core

import "github.com/mezzo-cluster/mezzo/frameworks/jobs/job"

// Unrouted records that the front doors no longer send new requests to the draining instances with these IDs.
func (c *Core) Unrouted(ids []string) {
	for _, id := range ids {
		if i := c.cache.Instances[id]; i != nil && i.Phase == job.Draining && i.Unrouted.IsZero() {
			c.cache.Edit(i)
			i.Unrouted = c.Now
		}
	}
}
