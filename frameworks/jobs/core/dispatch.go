package core

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// keptDispatches is how many dispatches that have succeeded a team keeps, and also how many that have failed or were stopped.
	keptDispatches = 100
	// resultTime is how long an ended dispatch stays in any case, for those who wait for its result.
	resultTime = 30 * time.Second
)

// Dispatch starts a batch job from a parameterized job. The request must have an ID.
func (c *Core) Dispatch(name string, d job.Dispatch, author string) (job.Dispatched, error) {
	source, err := c.job(name)
	if err != nil {
		return job.Dispatched{}, err
	}
	from := c.withoutPurged(*source.spec())
	spec, err := from.Dispatch(d)
	switch e := c.jobs[spec.Name]; {
	case err != nil:
		return job.Dispatched{}, err
	case e != nil && !e.Purge && e.spec().DispatchOf == name && reflect.DeepEqual(e.spec().Parameters, spec.Parameters):
		return job.Dispatched{Job: e.Name, Version: e.Current().Number}, nil
	case e != nil:
		return job.Dispatched{}, fmt.Errorf("%w: there is another job %q; use another ID", job.ErrConflict, e.Name)
	case source.Stopped:
		return job.Dispatched{}, fmt.Errorf("%w: job %q is stopped; to dispatch it, run its file again", job.ErrConflict, name)
	}
	r, err := c.Submit(job.Submission{Jobs: []job.Spec{spec}, Author: author})
	return job.Dispatched{Job: spec.Name, Version: r.Versions[spec.Name]}, err
}

// spent reports whether a job is a dispatch that has ended. It runs again only on request.
func (e *entry) spent() bool { return e.spec().DispatchOf != "" && !e.LastRun().Phase.Active() }

// expireDispatches purges the oldest ended dispatches if this job is one too many. It must come before the rest of the job's review.
func (c *Core) expireDispatches(e *entry) {
	if !e.spent() || e.Purge || !c.due(e, e.LastRun().Ended.Add(resultTime)) {
		return
	}
	var alike []*entry
	succeeded := e.LastRun().Phase == job.Succeeded
	for _, o := range c.jobs {
		if o.spent() && !o.Purge && (o.LastRun().Phase == job.Succeeded) == succeeded && c.now.Sub(o.LastRun().Ended) >= resultTime && len(c.dependents[o.Name]) == 0 {
			alike = append(alike, o)
		}
	}
	if c.budget -= len(c.jobs) / looksPerChange; len(alike) <= keptDispatches {
		return
	}
	slices.SortFunc(alike, func(a, b *entry) int {
		return cmp.Or(b.LastRun().Ended.Compare(a.LastRun().Ended), cmp.Compare(a.Name, b.Name))
	})
	for _, o := range alike[keptDispatches:] {
		c.dropSpareHomes(o)
		if o.Stopped, o.Purge = true, true; o != e {
			c.touch(o)
		}
	}
}

// dropSpareHomes removes a job's homes, which would outlive it, except where no other job tells that an agent has the volume.
func (c *Core) dropSpareHomes(e *entry) {
	for _, volume := range e.spec().Task.Volumes {
		all := c.homes[volume.Name]
		if len(all[e.Name]) == 0 {
			continue
		}
		known := map[machine]bool{}
		for name, homes := range all {
			for n := 0; n < len(homes) && name != e.Name; n++ {
				known[c.locate(homes[n])] = true
			}
			c.budget -= len(homes) / looksPerChange
		}
		for index, h := range slices.Backward(slices.Clone(all[e.Name])) {
			if known[c.locate(h)] {
				c.setHome(e.Name, volume.Name, index, job.Home{})
			}
		}
	}
}

// purgeDispatches purges the dispatches of some jobs. The receipt gets those that have to end first.
func (c *Core) purgeDispatches(names []string, r job.Receipt) {
	for _, e := range c.find(func(e *entry) bool {
		return !e.Purge && e.spec().DispatchOf != "" && slices.Contains(names, e.spec().DispatchOf)
	}) {
		if e.spent() {
			c.dropSpareHomes(e)
		} else {
			r.Versions[e.Name] = e.Current().Number
		}
		c.stop(e, true, r.Deployment)
	}
}
