package core

import (
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// MarkIdle notes which dispatches of a job are idle. All others are busy.
func (c *Core) MarkIdle(name string, ids []string) error {
	source, err := c.cache.Get(name)
	if err != nil {
		return err
	}
	if err := source.Spec().CheckParameterized(); err != nil {
		return err
	}
	named := make(map[string]bool, len(ids))
	for _, id := range ids {
		named[id] = true
	}
	for _, e := range c.dispatchesOf(name) {
		for _, i := range e.Instances {
			if idle := named[e.Spec().DispatchID()]; job.Live(i) && i.Idle != idle {
				c.cache.Edit(i)
				i.Idle = idle
			}
		}
	}
	return nil
}

func (c *Core) dispatchesOf(name string) []*cache.Entry {
	return c.cache.Find(func(e *cache.Entry) bool { return e.Spec().DispatchOf == name })
}
