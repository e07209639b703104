package core

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/batch"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/cache"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/volume"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Job returns the job with a name, or nil. It may have changes that aren't stored yet.
func (c *Core) Job(name string) *job.Job { return c.cache.Job(name) }

// apply carries out a submission. versions comes from prepare.
func (c *Core) apply(s job.Submission, versions []*job.Version) job.Receipt {
	c.cache.Secrets, c.cache.Notes = job.Merge(c.cache.Secrets, s.Secrets), job.Merge(c.cache.Notes, s.Notes)
	c.Out.Change.Secrets, c.Out.Change.Notes = step.Union(c.Out.Change.Secrets, s.Secrets), step.Union(c.Out.Change.Notes, s.Notes)
	c.Out.Added += storedSize(s.Secrets) + storedSize(s.Notes)
	r := job.Receipt{Deployment: c.NewID(), Time: c.Now, Versions: map[string]int{}, Gaps: c.findGaps(versions...)}
	for _, id := range s.Kill {
		if i := c.cache.Instances[id]; i != nil && job.Live(i) {
			c.cache.DismissNow(i, "killed on request")
		}
	}
	for _, id := range s.Wipe {
		c.wipe(id)
	}
	covered := c.findCovered(versions)
	for n, v := range versions {
		e := cmp.Or(c.cache.Jobs[v.Spec.Name], &cache.Entry{Job: job.Job{Name: v.Spec.Name}})
		if s.Restart || !has(e, v) || c.cache.HeldByRollback(e) {
			resumes := !s.Restart && n < len(s.Jobs) && (batch.Resumes(e, v) || batch.Reprioritizes(e, v))
			left := leftBehind(covered, e.Name)
			c.Rollouts.ScaleStable(e, v)
			c.Rollouts.Deploy(e, v, r.Deployment)
			e.Emptied, r.Note = left, cmp.Or(r.Note, left)
			e.Outdated = e.Outdated && v.Spec.Type == job.Batch // a batch job is up to date once it has a new run
			// Those after s.Jobs are here for their secrets, which can wait for the next run.
			if resumes {
				c.Runs.Resume(e)
			} else if v.Spec.Type == job.Batch && n < len(s.Jobs) && (v.Spec.Cron == nil || s.Restart) {
				c.Runs.Start(e)
			}
		}
		r.Versions[e.Name] = e.Current().Number
	}
	c.retryHandovers(s)
	c.beginHandovers(covered, s.Force)
	c.scale(s, r)
	for _, name := range s.Stop {
		c.stop(c.cache.Jobs[name], s.Purge && (s.Volumes || !c.cache.Jobs[name].GuardsVolumes()), r.Deployment)
		r.Versions[name] = c.cache.Jobs[name].Current().Number
	}
	if s.Purge {
		c.purgeDispatches(s.Stop, r)
		r.Note = cmp.Or(r.Note, c.purgeNote(s.Stop))
	}
	for _, name := range slices.Sorted(maps.Keys(r.Versions)) {
		for _, worker := range c.releaseWorkers(c.cache.Jobs[name]) {
			r.Versions[worker.Name] = worker.Current().Number
		}
	}
	r.Stopped = slices.DeleteFunc(slices.Sorted(maps.Keys(r.Versions)), func(name string) bool { return !c.cache.Jobs[name].Stopped })
	r.Note = cmp.Or(r.Note, c.firstRival(versions))
	return r
}

// firstRival says if one of some versions has to wait for a volume that another service holds.
func (c *Core) firstRival(versions []*job.Version) string {
	for _, v := range versions {
		if why := c.volumes.Rival(v); why != "" && c.Fleet.Listed {
			return v.Spec.Name + " can't start yet: " + why
		}
	}
	return ""
}

func (c *Core) stop(e *cache.Entry, purge bool, deployment string) {
	if !e.Stopped {
		e.StopTime = c.Now
	}
	e.Stopped, e.Purge, e.NextRun = true, purge, time.Time{}
	if purge {
		c.volumes.ReleaseAll(e.Name)
	}
	c.Runs.End(e, job.Stopped, "the job was stopped")
	c.Rollouts.Begin(e, job.Deployment{ID: deployment}, job.Running)
}

// purgeNote says what becomes of the volumes of some jobs, after a request to purge those jobs.
func (c *Core) purgeNote(names []string) string {
	var deleted, kept, notes []string
	for _, name := range names {
		if e := c.cache.Jobs[name]; e.Purge {
			deleted = append(deleted, c.volumes.DeletedWith(&e.Job)...)
		} else {
			kept = append(kept, name)
		}
	}
	if slices.Sort(deleted); len(deleted) > 0 {
		notes = append(notes, "deleting the volumes "+strings.Join(slices.Compact(deleted), ", "))
	}
	if len(kept) > 0 {
		notes = append(notes, fmt.Sprintf("the preview's named volumes are kept, so their jobs only stop; "+
			"to delete both, run `mezzo job stop --purge --volumes %s`", strings.Join(kept, " ")))
	}
	return strings.Join(notes, "; ")
}

// prepare checks a submission, and returns the versions that it results in.
func (c *Core) prepare(s job.Submission) (versions []*job.Version, err error) {
	if err := cmp.Or(c.checkPreviews(s.Jobs), c.checkSecretNames(s)); err != nil {
		return nil, err
	}
	secrets, specs := job.Merge(c.cache.Secrets, s.Secrets), slices.Clone(s.Jobs)
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return !e.Stopped && e.Spec().DispatchOf == "" && uses(e, s.Secrets) }) {
		if !slices.Contains(s.Stop, e.Name) && !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == e.Name }) {
			specs = append(specs, c.cache.WithoutPurged(*e.Spec()))
		}
	}
	for n, spec := range specs {
		if len(spec.Task.WithBuild()) > 0 {
			return nil, fmt.Errorf("%w: job %q has a build, and only `mezzo job run` builds images", job.ErrInvalid, spec.Name)
		}
		if v := c.scaledCopy(s, spec); v != nil {
			versions = append(versions, v)
			continue
		}
		v := &job.Version{Spec: spec, Author: s.Author, Reason: "submitted", ImageDefaults: true, Sharing: &job.Sharing{}}
		var stored *job.Job
		if e := cmp.Or(c.cache.Jobs[spec.Name], c.cache.Jobs[spec.DispatchOf]); e != nil && !e.Purge {
			stored = &e.Job
			v.ImageDefaults, v.Sharing = job.ImageDefaults(&e.Job), new(e.Shares())
			inheritVolumes(&v.Spec, e.Spec())
			v.Spec.AddDigests(e.Spec().Digests()) // the job may have got them since the submission was prepared
			if n < len(s.Jobs) {
				keepUnkept(&v.Spec, e)
			}
		}
		v.Spec.DropDefaults(v.ImageDefaults)
		c.prepareResident(&v.Spec)
		v.ChecksAtAddress = job.ChecksAtAddress(stored, &v.Spec)
		v.DockerArguments = job.DockerArguments(stored, &v.Spec)
		if v.Secrets, err = cache.SecretsOf(&spec, s.SecretsFor(&spec, secrets)); err != nil {
			return nil, err
		}
		if s.Restart {
			v.Reason = "restarted"
		} else if e := c.cache.Jobs[spec.Name]; e != nil {
			v.Revision = e.RevisionOf(v)
		}
		v.Owner = cmp.Or(spec.Person, s.Author)
		if stored != nil && spec.Type == job.Service && (s.Restart || v.Revision != 0) { // restarted, scaled or rolled back
			v.Owner = cmp.Or(spec.Person, stored.Owner())
		}
		if n >= len(s.Jobs) {
			v.Reason, v.Owner = job.SecretChanged, c.cache.Jobs[spec.Name].Owner()
		}
		versions = append(versions, v)
	}
	if err := c.checkSetters(s); err != nil {
		return nil, err
	}
	versions = c.restartDependents(s, versions)
	return versions, cmp.Or(c.checkTargets(s), c.Scalers.CheckScale(s), c.checkVersions(versions, s), c.volumes.CheckHomes(versions),
		c.checkAnonymous(versions), c.checkProtections(s), c.checkLooseSecrets(s, secrets),
		checkStored("secrets", secrets), checkStored("notes", job.Merge(c.cache.Notes, s.Notes)))
}

// uses reports whether a job needs a new version for some changed secrets. A one-off job has no next run that could get them.
func uses(e *cache.Entry, secrets map[string][]byte) bool {
	return !e.Spec().OneOff && slices.ContainsFunc(e.Spec().Task.AllSecrets(), func(s job.Secret) bool {
		_, found := secrets[s.Name]
		return found && !s.Plugin
	})
}

// has reports whether deploying a version would change nothing. What has failed is tried again.
func has(e *cache.Entry, v *job.Version) bool {
	failed := e.Deployment.Phase == job.Failed || e.CountOutcomes(job.Failed) > 0 || v.Spec.Cron == nil && e.LastRun().Phase == job.Failed
	missed := e.Outdated || e.IsUndone() && e.LastRun().Phase == job.Stopped
	if len(e.Versions) == 0 || e.Stopped || failed || missed {
		return false
	}
	spec := v.Spec
	if spec.Type == job.Batch && spec.Cron == nil && !spec.IsParameterized() { // this alone is no reason to end or repeat a run
		spec.SurviveOOM = e.Spec().SurviveOOM
	}
	return v.Revision == e.Current().Revision && reflect.DeepEqual(spec, *e.Spec())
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

// Dispatch starts a batch job from a parameterized job. The request must have an ID.
func (c *Core) Dispatch(name string, d job.Dispatch, author string) (job.Dispatched, error) {
	source, err := c.cache.Get(name)
	if err != nil {
		return job.Dispatched{}, err
	}
	from := c.cache.WithoutPurged(cmp.Or(c.cache.Releases.Released(&source.Job), source.Current()).Spec)
	spec, err := from.Dispatch(d)
	switch e := c.cache.Jobs[spec.Name]; {
	case err != nil:
		return job.Dispatched{}, err
	case e != nil && !e.Purge && e.Spec().DispatchOf == name && reflect.DeepEqual(e.Spec().Parameters, spec.Parameters):
		return job.Dispatched{Job: e.Name, Version: e.Current().Number}, nil
	case e != nil:
		return job.Dispatched{}, fmt.Errorf("%w: there is another job %q; use another ID", job.ErrConflict, e.Name)
	case source.Stopped:
		return job.Dispatched{}, fmt.Errorf("%w: job %q is stopped; to dispatch it, run its file again", job.ErrConflict, name)
	}
	r, err := c.Submit(job.Submission{Jobs: []job.Spec{spec}, Author: author})
	return job.Dispatched{Job: spec.Name, Version: r.Versions[spec.Name]}, err
}

// Promote continues a canary or blue-green update whose new instances are healthy.
func (c *Core) Promote(name string) (job.Receipt, error) {
	e, err := c.cache.Get(name)
	if err != nil {
		return job.Receipt{}, err
	}
	if e.Deployment.Phase != job.Paused {
		return job.Receipt{}, fmt.Errorf("%w: job %q has no healthy update that waits to be promoted; see `mezzo job status %[2]s`", job.ErrConflict, name)
	}
	c.Rollouts.Promote(e)
	return job.Receipt{Deployment: e.Deployment.ID, Time: c.Now, Versions: map[string]int{name: e.Current().Number}}, nil
}

// ResetDelay ends a job's pause after failures.
func (c *Core) ResetDelay(name string) error {
	e, err := c.cache.Get(name)
	if err == nil {
		e.ForgetFailures()
		c.cache.Touch(e)
	}
	return err
}

// Abandon gives up what a job has on the agents with a host name: the data of its local volumes, and instances that are unreachable.
// The job can have been purged.
func (c *Core) Abandon(name, host string) (job.Receipt, error) {
	r := job.Receipt{Deployment: c.NewID(), Time: c.Now, Versions: map[string]int{}}
	if !c.Fleet.Listed {
		return r, fmt.Errorf("%w: %s; try again", job.ErrUnavailable, fleet.Unlisted)
	}
	losers := c.volumes.Abandon(name, host, c.Job)
	found := len(losers) > 0
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return e.Name == name || losers[e.Name] }) {
		found = c.abandonInstances(e, host) || found
	}
	if e := c.cache.Jobs[name]; e != nil {
		r.Versions[name] = e.Current().Number
	}
	if !found {
		return job.Receipt{}, fmt.Errorf("local volume or unreachable instance of job %.130q on %.130q: %w", name, host, job.ErrNotFound)
	}
	for _, e := range c.cache.Find(func(e *cache.Entry) bool { return e.Name == name || e.Spec().Task.HasVolume(volume.Named) }) {
		e.Revived = false
		c.cache.Touch(e)
	}
	return r, nil
}

func (c *Core) abandonInstances(e *cache.Entry, host string) (found bool) {
	for _, i := range e.Instances {
		switch {
		case !i.Phase.Active() || i.Host != host && c.Fleet.Locate(i.Home()).Host != host:
		case job.OutOfTouch(i):
			c.cache.GiveUp(i, "abandoned")
			found = true
		case job.Live(i) && e.Spec().Type != job.System && e.TaskOf(i).HasVolume(job.Volume.Local):
			c.cache.DismissNow(i, "its local volumes were abandoned")
		}
	}
	return found
}

// wipe ends an instance, and releases its reservation. It doesn't wait for an unreachable one, whose replacement gets other volumes.
func (c *Core) wipe(id string) {
	e := c.cache.Jobs[job.NameOfInstance(id)]
	if e == nil {
		return
	}
	reservation, homes := "", c.volumes.Residences(e.Name)
	if i := c.cache.Instances[id]; i != nil {
		reservation = i.Reservation
	}
	index := slices.IndexFunc(homes, func(h job.Home) bool { return h.Task == id || reservation != "" && h.Reservation == reservation })
	if index >= 0 {
		reservation = homes[index].Reservation
		c.volumes.Release(e.Name, index)
	}
	for _, i := range e.Instances {
		switch {
		case reservation == "" || i.Reservation != reservation || !i.Phase.Active():
		case job.OutOfTouch(i):
			c.cache.GiveUp(i, "wiped")
		case job.Live(i):
			c.cache.DismissNow(i, "wiped")
		}
	}
	e.Revived = false
	c.cache.Touch(e)
}
