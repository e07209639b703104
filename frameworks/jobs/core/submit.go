package core

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const keptVersions = 20

// Submit applies a submission whose jobs are normalized. After an error, nothing has changed.
func (c *Core) Submit(s job.Submission) (job.Receipt, error) {
	versions, err := c.prepare(s)
	if err != nil {
		return job.Receipt{}, err
	}
	c.secrets, c.notes = job.Merge(c.secrets, s.Secrets), job.Merge(c.notes, s.Notes)
	c.out.Change.Secrets, c.out.Change.Notes = union(c.out.Change.Secrets, s.Secrets), union(c.out.Change.Notes, s.Notes)
	c.added += storedSize(s.Secrets) + storedSize(s.Notes)
	r := job.Receipt{Deployment: c.newID(), Time: c.now, Versions: map[string]int{}}
	for _, id := range s.Kill {
		if i := c.instances[id]; i != nil && live(i) {
			c.dismissNow(i, "killed on request")
		}
	}
	for _, id := range s.Wipe {
		c.wipe(id)
	}
	for n, v := range versions {
		e := cmp.Or(c.jobs[v.Spec.Name], &entry{Job: job.Job{Name: v.Spec.Name}})
		if s.Restart || !e.has(v) {
			resumes := !s.Restart && n < len(s.Jobs) && e.resumes(v)
			c.scaleStable(e, v)
			c.deploy(e, v, r.Deployment)
			// Those after s.Jobs are here for their secrets, which can wait for the next run.
			if resumes {
				c.resume(e)
			} else if v.Spec.Type == job.Batch && n < len(s.Jobs) && (v.Spec.Cron == nil || s.Restart) {
				c.startRun(e)
			}
		}
		r.Versions[e.Name] = e.Current().Number
	}
	c.scale(s, r)
	for _, name := range s.Stop {
		c.stop(c.jobs[name], s.Purge, r.Deployment)
		r.Versions[name] = c.jobs[name].Current().Number
	}
	if s.Purge {
		c.purgeDispatches(s.Stop, r)
	}
	return r, nil
}

func (c *Core) stop(e *entry, purge bool, deployment string) {
	e.Stopped, e.Purge, e.NextRun = true, purge, time.Time{}
	if purge {
		c.releaseAll(e.Name)
	}
	c.endRun(e, job.Stopped, "the job was stopped")
	c.begin(e, job.Deployment{ID: deployment}, job.Running)
}

// scaleStable applies a new count to the instances that serve while an update waits. It adds a copy of the stable version with that count,
// so that a rollback keeps it, too.
func (c *Core) scaleStable(e *entry, next *job.Version) {
	waits := e.Deployment.Phase.Active() && (e.Deployment.Trial || e.Deployment.Phase == job.Pending)
	if !waits || e.Stopped || !e.canGoBack() || next.Revision != e.Current().Revision || next.Spec.Autoscale != nil || *next.Spec.Count == *e.spec().Count {
		return
	}
	v := *e.Version(e.Stable)
	v.Spec.Count, v.Spec.Autoscale, v.Spec.After = next.Spec.Count, nil, e.spec().After // the same dependencies keep the links right
	v.Author, v.Reason = next.Author, fmt.Sprintf("version %d, scaled while the update waits", v.Number)
	v.Number, v.Time, v.Previous = e.Current().Number+1, c.now, cmp.Or(v.Previous, e.Stable)
	e.Stable = v.Number
	e.remember(&v)
	c.added += sizeOf([]*job.Version{&v})
}

func union[T any](a, b map[string]T) map[string]T {
	if a == nil {
		return maps.Clone(b)
	}
	maps.Copy(a, b)
	return a
}

// prepare checks a submission, and returns the versions that it results in.
func (c *Core) prepare(s job.Submission) (versions []*job.Version, err error) {
	secrets, specs := job.Merge(c.secrets, s.Secrets), slices.Clone(s.Jobs)
	for _, e := range c.find(func(e *entry) bool { return !e.Stopped && e.spec().DispatchOf == "" && e.uses(s.Secrets) }) {
		if !slices.Contains(s.Stop, e.Name) && !slices.ContainsFunc(s.Jobs, func(o job.Spec) bool { return o.Name == e.Name }) {
			specs = append(specs, c.withoutPurged(*e.spec()))
		}
	}
	for n, spec := range specs {
		v := &job.Version{Spec: spec, Author: s.Author, Reason: "submitted", ImageDefaults: true, Sharing: &job.Sharing{}}
		var stored *job.Job
		if e := cmp.Or(c.jobs[spec.Name], c.jobs[spec.DispatchOf]); e != nil && !e.Purge {
			stored = &e.Job
			v.ImageDefaults, v.Sharing = job.ImageDefaults(&e.Job), new(e.Shares())
		}
		v.Spec.DropDefaults(v.ImageDefaults)
		c.prepareResident(&v.Spec)
		v.ChecksAtAddress = job.ChecksAtAddress(stored, &v.Spec)
		if v.Secrets, err = secretsOf(&spec, secrets); err != nil {
			return nil, err
		}
		if s.Restart {
			v.Reason = "restarted"
		} else if e := c.jobs[spec.Name]; e != nil {
			v.Revision = e.revisionOf(v)
		}
		if n >= len(s.Jobs) {
			v.Reason = "a secret has changed"
		}
		versions = append(versions, v)
	}
	return versions, cmp.Or(c.checkTargets(s), c.checkScale(s), c.checkVersions(versions, s), c.checkHomes(versions),
		checkStored("secrets", secrets), checkStored("notes", job.Merge(c.notes, s.Notes)))
}

// withoutPurged returns a stored spec without its dependencies that no longer exist. They must not block a rollback or a new secret.
func (c *Core) withoutPurged(s job.Spec) job.Spec {
	var left []string
	for _, name := range s.After {
		if c.jobs[name] != nil {
			left = append(left, name)
		}
	}
	s.After = left
	return s
}

func (e *entry) uses(secrets map[string][]byte) bool {
	return slices.ContainsFunc(e.spec().Task.AllSecrets(), func(s job.Secret) bool {
		_, found := secrets[s.Name]
		return found && !s.Plugin
	})
}

func secretsOf(spec *job.Spec, all map[string][]byte) (used map[string][]byte, err error) {
	size := 0
	for _, s := range spec.Task.AllSecrets() {
		if s.Plugin {
			continue
		}
		if all[s.Name] == nil {
			return nil, fmt.Errorf("%w %q: it needs the secret %q; see `mezzo job secret --help`", job.ErrInvalid, spec.Name, s.Name)
		}
		used, size = union(used, map[string][]byte{s.Name: all[s.Name]}), size+len(all[s.Name])
	}
	if size > job.MaxSize {
		return nil, fmt.Errorf("%w %q: its secrets have more than %d KiB", job.ErrInvalid, spec.Name, job.MaxSize>>10)
	}
	return used, nil
}

// has reports whether deploying a version would change nothing. What has failed is tried again.
func (e *entry) has(v *job.Version) bool {
	failed := e.Deployment.Phase == job.Failed || v.Spec.Cron == nil && e.LastRun().Phase == job.Failed
	return len(e.Versions) > 0 && !e.Stopped && !failed && v.Revision == e.Current().Revision && reflect.DeepEqual(v.Spec, *e.spec())
}

// revisionOf returns the revision whose instances a version can keep, or 0.
func (e *entry) revisionOf(v *job.Version) int {
	for _, o := range slices.Backward(e.Versions) {
		if reflect.DeepEqual(o.Spec.Task, v.Spec.Task) && reflect.DeepEqual(o.Secrets, v.Secrets) && slices.Equal(o.Spec.Constraints, v.Spec.Constraints) &&
			o.ImageDefaults == v.ImageDefaults && o.ChecksAtAddress == v.ChecksAtAddress && slices.Equal(o.Spec.OnlyRoles(), v.Spec.OnlyRoles()) {
			return o.Revision
		}
	}
	return 0
}

// deploy makes a version the current one.
func (c *Core) deploy(e *entry, v *job.Version, id string) {
	v.Number, v.Time, v.Previous = 1, c.now, e.Stable
	promoted := false
	if len(e.Versions) > 0 {
		c.unlink(e)
		v.Number, promoted = e.Current().Number+1, v.Revision == e.Current().Revision && !e.Deployment.Trial
		if !reflect.DeepEqual(v.Spec.Cron, e.spec().Cron) {
			e.NextRun = time.Time{}
		}
	}
	v.Revision = cmp.Or(v.Revision, v.Number)
	e.remember(v)
	c.link(e)
	c.added += sizeOf([]*job.Version{v})
	c.jobs[e.Name], e.Stopped, e.Purge = e, false, false
	if v.Spec.Type == job.Batch {
		c.begin(e, job.Deployment{}, "")
		return
	}
	serving := count(e.instances, (*job.Instance).Serving)
	trial := v.Spec.Update.Strategy != job.Rolling && serving > 0 && e.canGoBack() && !promoted
	c.begin(e, job.Deployment{ID: id, Before: serving, Trial: trial, AutoPromote: v.Spec.Update.AutoPromote}, job.Pending)
}

// begin replaces a job's deployment.
func (c *Core) begin(e *entry, d job.Deployment, phase job.Phase) {
	if e.Deployment.Phase.Active() {
		c.setPhase(e, job.Stopped, "replaced by another deployment")
	}
	e.Deployment, e.demands, e.revived, e.move = d, nil, false, move{}
	e.forgetFailures()
	e.forgetReplaced()
	c.setPhase(e, phase, "")
	c.touch(e)
}

func (e *entry) forgetFailures() { e.Failures, e.NotBefore = 0, time.Time{} }

// remember adds a version to the history, and drops old ones that nothing needs.
func (e *entry) remember(v *job.Version) {
	needed := map[int]bool{}
	for _, i := range e.instances {
		needed[i.Revision] = true
	}
	kept := []*job.Version{v}
	for _, o := range slices.Backward(e.Versions) {
		if len(kept) < keptVersions || needed[o.Revision] || o.Number == e.Stable || o.Number == e.LastRun().Version {
			kept, needed[o.Revision] = append(kept, o), false
		}
	}
	slices.Reverse(kept)
	e.Versions, e.size = kept, sizeOf(kept)
}

// sizeOf stops counting beyond what a team can have. One secret can be in thousands of new versions.
func sizeOf(versions []*job.Version) (size int) {
	for n := 0; n < len(versions) && size <= maxHistory; n++ {
		data, _ := json.Marshal(versions[n]) // valid jobs can be encoded
		size += len(data) + overheadOf(reflect.ValueOf(&versions[n].Spec)) + itemSize*len(versions[n].Secrets)
	}
	return size
}

const (
	// itemSize is about how many bytes an item of a list or a map takes in memory, even if it has only three in JSON.
	itemSize = 64
	// mapSize is for the map itself. Even the smallest has room for eight items.
	mapSize = 256
)

// overheadOf estimates the memory of all lists and maps in a value, without their text. It uses reflection so that no field is left out.
func overheadOf(v reflect.Value) (size int) {
	switch v.Kind() {
	case reflect.Pointer:
		size = overheadOf(v.Elem())
	case reflect.Struct:
		for n := range v.NumField() {
			size += overheadOf(v.Field(n))
		}
	case reflect.Slice:
		each := max(itemSize, 2*int(v.Type().Elem().Size())) // a decoded list can be half empty
		for n := range v.Len() {
			size += each + overheadOf(v.Index(n))
		}
	case reflect.Map:
		if v.Len() > 0 {
			size = mapSize
		}
		for items := v.MapRange(); items.Next(); {
			size += itemSize + overheadOf(items.Value())
		}
	default:
	}
	return size
}

func (c *Core) job(name string) (*entry, error) {
	if e := c.jobs[name]; e != nil {
		return e, nil
	}
	return nil, fmt.Errorf("job %.130q: %w", name, job.ErrNotFound)
}

// Promote continues a canary or blue-green update whose new instances are healthy.
func (c *Core) Promote(name string) (job.Receipt, error) {
	e, err := c.job(name)
	if err != nil {
		return job.Receipt{}, err
	}
	if e.Deployment.Phase != job.Paused {
		return job.Receipt{}, fmt.Errorf("%w: job %q has no healthy update that waits to be promoted; see `mezzo job status %[2]s`", job.ErrConflict, name)
	}
	c.promote(e)
	return job.Receipt{Deployment: e.Deployment.ID, Time: c.now, Versions: map[string]int{name: e.Current().Number}}, nil
}

// ResetDelay ends a job's pause after failures.
func (c *Core) ResetDelay(name string) error {
	e, err := c.job(name)
	if err == nil {
		e.forgetFailures()
		c.touch(e)
	}
	return err
}
