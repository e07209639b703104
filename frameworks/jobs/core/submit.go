package core

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Submit applies a submission whose jobs are normalized. After an error, nothing has changed.
func (c *Core) Submit(s job.Submission) (job.Receipt, error) {
	versions, err := c.prepare(s)
	if err != nil {
		return job.Receipt{}, err
	}
	c.cache.Secrets, c.cache.Notes = job.Merge(c.cache.Secrets, s.Secrets), job.Merge(c.cache.Notes, s.Notes)
	c.Out.Change.Secrets, c.Out.Change.Notes = step.Union(c.Out.Change.Secrets, s.Secrets), step.Union(c.Out.Change.Notes, s.Notes)
	c.Out.Added += storedSize(s.Secrets) + storedSize(s.Notes)
	r := job.Receipt{Deployment: c.NewID(), Time: c.Now, Versions: map[string]int{}}
	for _, id := range s.Kill {
		if i := c.cache.Instances[id]; i != nil && job.Live(i) {
			c.cache.DismissNow(i, "killed on request")
		}
	}
	for _, id := range s.Wipe {
		c.wipe(id)
	}
	for n, v := range versions {
		e := cmp.Or(c.cache.Jobs[v.Spec.Name], &cache.Entry{Job: job.Job{Name: v.Spec.Name}})
		if s.Restart || !has(e, v) {
			resumes := !s.Restart && n < len(s.Jobs) && batch.Resumes(e, v)
			c.Rollouts.ScaleStable(e, v)
			c.Rollouts.Deploy(e, v, r.Deployment)
			// Those after s.Jobs are here for their secrets, which can wait for the next run.
			if resumes {
				c.runs.Resume(e)
			} else if v.Spec.Type == job.Batch && n < len(s.Jobs) && (v.Spec.Cron == nil || s.Restart) {
				c.runs.Start(e)
			}
		}
		r.Versions[e.Name] = e.Current().Number
	}
	c.scale(s, r)
	for _, name := range s.Stop {
		c.stop(c.cache.Jobs[name], s.Purge, r.Deployment)
		r.Versions[name] = c.cache.Jobs[name].Current().Number
	}
	if s.Purge {
		c.purgeDispatches(s.Stop, r)
	}
	return r, nil
}

func (c *Core) stop(e *cache.Entry, purge bool, deployment string) {
	e.Stopped, e.Purge, e.NextRun = true, purge, time.Time{}
	if purge {
		c.volumes.ReleaseAll(e.Name)
	}
	c.runs.End(e, job.Stopped, "the job was stopped")
	c.Rollouts.Begin(e, job.Deployment{ID: deployment}, job.Running)
}

// prepare checks a submission, and returns the versions that it results in.
func (c *Core) prepare(s job.Submission) (versions []*job.Version, err error) {
	secrets, specs := job.Merge(c.cache.Secrets, s.Secrets), slices.Clone(s.Jobs)
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return !e.Stopped && e.Spec().DispatchOf == "" && uses(e, s.Secrets) }) {
		if !slices.Contains(s.Stop, e.Name) && !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == e.Name }) {
			specs = append(specs, c.cache.WithoutPurged(*e.Spec()))
		}
	}
	for n, spec := range specs {
		v := &job.Version{Spec: spec, Author: s.Author, Reason: "submitted", ImageDefaults: true, Sharing: &job.Sharing{}}
		var stored *job.Job
		if e := cmp.Or(c.cache.Jobs[spec.Name], c.cache.Jobs[spec.DispatchOf]); e != nil && !e.Purge {
			stored = &e.Job
			v.ImageDefaults, v.Sharing = job.ImageDefaults(&e.Job), new(e.Shares())
		}
		v.Spec.DropDefaults(v.ImageDefaults)
		c.prepareResident(&v.Spec)
		v.ChecksAtAddress = job.ChecksAtAddress(stored, &v.Spec)
		if v.Secrets, err = cache.SecretsOf(&spec, secrets); err != nil {
			return nil, err
		}
		if s.Restart {
			v.Reason = "restarted"
		} else if e := c.cache.Jobs[spec.Name]; e != nil {
			v.Revision = e.RevisionOf(v)
		}
		if n >= len(s.Jobs) {
			v.Reason = "a secret has changed"
		}
		versions = append(versions, v)
	}
	return versions, cmp.Or(c.checkTargets(s), c.Scalers.CheckScale(s), c.checkVersions(versions, s), c.volumes.CheckHomes(versions),
		checkStored("secrets", secrets), checkStored("notes", job.Merge(c.cache.Notes, s.Notes)))
}

func uses(e *cache.Entry, secrets map[string][]byte) bool {
	return slices.ContainsFunc(e.Spec().Task.AllSecrets(), func(s job.Secret) bool {
		_, found := secrets[s.Name]
		return found && !s.Plugin
	})
}

// has reports whether deploying a version would change nothing. What has failed is tried again.
func has(e *cache.Entry, v *job.Version) bool {
	failed := e.Deployment.Phase == job.Failed || v.Spec.Cron == nil && e.LastRun().Phase == job.Failed
	return len(e.Versions) > 0 && !e.Stopped && !failed && v.Revision == e.Current().Revision && reflect.DeepEqual(v.Spec, *e.Spec())
}

// scale carries out Submission.Scale.
func (c *Core) scale(s job.Submission, r job.Receipt) {
	for _, name := range slices.Sorted(maps.Keys(s.Scale)) {
		e, n := c.cache.Jobs[name], s.Scale[name]
		r.Versions[name] = e.Current().Number
		c.Scalers.SetCount(e, n)
		if e.Deployment.Phase == job.Succeeded { // so that clients can wait for the new instances
			c.Rollouts.Begin(e, job.Deployment{ID: r.Deployment}, job.Running)
		}
	}
}

// purgeDispatches purges the dispatches of some jobs. The receipt gets those that have to end first.
func (c *Core) purgeDispatches(names []string, r job.Receipt) {
	for _, e := range c.cache.Find(func(e *cache.Entry) bool {
		return !e.Purge && e.Spec().DispatchOf != "" && slices.Contains(names, e.Spec().DispatchOf)
	}) {
		if batch.Spent(e) {
			c.volumes.DropSpareHomes(e.Spec())
		} else {
			r.Versions[e.Name] = e.Current().Number
		}
		c.stop(e, true, r.Deployment)
	}
}

// prepareResident chooses the role of a version's reservations.
func (c *Core) prepareResident(s *job.Spec) {
	if s.ReserveIn = ""; s.Task.Resident() {
		s.ReserveIn = c.ReserveIn
		if e := c.cache.Jobs[s.Name]; e != nil && !e.Purge {
			s.ReserveIn = e.Spec().ReserveIn
		}
	}
}
