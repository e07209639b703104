package cache

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// KeptVersions is how many versions of a job are stored, besides those that are in use.
const KeptVersions = 20

const MaxHistory = 32 << 20

// AddVersion makes v the job's current version. If the job is new, AddVersion also adds it to the cache.
func (c *Cache) AddVersion(e *Entry, v *job.Version) {
	if len(e.Versions) > 0 {
		c.unlink(e)
	}
	e.remember(v, c.Releases[c.Releases.Owner(e.Name)].Numbers(e.Name))
	c.link(e)
	c.Out.Added += SizeOf([]*job.Version{v})
	c.Jobs[e.Name] = e
}

// remember adds a version, and drops the old ones that aren't in use and whose numbers aren't among those of releases.
func (e *Entry) remember(v *job.Version, released []int) {
	needed := map[int]bool{}
	for _, i := range e.Instances {
		needed[i.Revision] = true
	}
	kept := []*job.Version{v}
	for _, o := range slices.Backward(e.Versions) {
		inUse := needed[o.Revision] || o.Number == e.Stable || o.Number == e.LastRun().Version
		if len(kept) < KeptVersions || inUse || slices.Contains(released, o.Number) {
			kept, needed[o.Revision] = append(kept, o), false
		}
	}
	slices.Reverse(kept)
	e.Versions, e.Size = kept, SizeOf(kept)
}

// AddVolumes adds volumes to every version that has the given revision.
func (c *Cache) AddVolumes(e *Entry, revision int, more []job.Volume) {
	c.EditVolumes(e, func(v *job.Version) []job.Volume {
		if v.Revision != revision {
			return v.Spec.Task.Volumes
		}
		return slices.Concat(v.Spec.Task.Volumes, more)
	})
}

// EditVolumes gives each of a job's versions the volumes that a function returns for it.
func (c *Cache) EditVolumes(e *Entry, volumesOf func(*job.Version) []job.Volume) {
	c.unlink(e)
	versions := make([]*job.Version, len(e.Versions))
	for n, old := range e.Versions {
		v := *old // copy even unchanged versions: the store appends each copy, so copying only some would reorder the list
		v.Spec.Task.Volumes = volumesOf(old)
		versions[n] = &v
	}
	e.Versions, e.Size, e.Amended = versions, SizeOf(versions), c.Now
	c.Out.Added += e.Size
	c.link(e)
	c.Touch(e)
}

// RevisionOf returns an existing revision whose instances could run the given version without being replaced, or 0 if there is none.
func (e *Entry) RevisionOf(v *job.Version) int {
	for _, o := range slices.Backward(e.Versions) {
		if reflect.DeepEqual(o.Spec.Task.WithoutBackups(), v.Spec.Task.WithoutBackups()) && reflect.DeepEqual(o.Secrets, v.Secrets) && slices.Equal(o.Spec.Constraints, v.Spec.Constraints) &&
			o.ImageDefaults == v.ImageDefaults && o.ChecksAtAddress == v.ChecksAtAddress && slices.Equal(o.Spec.OnlyRoles(), v.Spec.OnlyRoles()) &&
			o.Spec.ListedPeers() == v.Spec.ListedPeers() && o.Spec.Person == v.Spec.Person {
			return o.Revision
		}
	}
	return 0
}

// HasRoomFor reports whether the total size of the team's versions would stay within MaxHistory if some were added.
func (c *Cache) HasRoomFor(versions ...*job.Version) bool {
	size := SizeOf(versions)
	for _, e := range c.Jobs {
		size += e.Size
	}
	return size <= MaxHistory
}

// WithoutPurged removes purged jobs from a spec's dependencies, so that the missing jobs don't block a rollback or a secret change.
func (c *Cache) WithoutPurged(s job.Spec) job.Spec {
	s.After, s.AfterStart = c.existing(s.After), c.existing(s.AfterStart)
	s.Dependencies = slices.DeleteFunc(slices.Clone(s.Dependencies), func(d job.Dependency) bool { return c.Jobs[d.Job] == nil })
	if len(s.Dependencies) == 0 {
		s.Dependencies = nil // the store decodes an empty list as nil
	}
	return s
}

func (c *Cache) existing(names []string) (left []string) {
	for _, name := range names {
		if c.Jobs[name] != nil {
			left = append(left, name)
		}
	}
	return left
}

// SecretsOf returns the values of the secrets that a spec uses.
func SecretsOf(spec *job.Spec, all map[string][]byte) (used map[string][]byte, err error) {
	size := 0
	for _, s := range spec.Task.AllSecrets() {
		if s.Plugin {
			continue
		}
		if all[s.Name] == nil {
			return nil, spec.MissingSecret(s.Name)
		}
		used, size = step.Union(used, map[string][]byte{s.Name: all[s.Name]}), size+len(all[s.Name])
	}
	if size > job.MaxSize {
		return nil, fmt.Errorf("%w %q: its secrets have more than %d KiB", job.ErrInvalid, spec.Name, job.MaxSize>>10)
	}
	return used, nil
}

// SizeOf estimates the versions' size in bytes. It stops counting once the size exceeds MaxHistory. That saves time,
// because thousands of versions can each repeat a big secret.
func SizeOf(versions []*job.Version) (size int) {
	for n := 0; n < len(versions) && size <= MaxHistory; n++ {
		data, _ := json.Marshal(versions[n]) // valid jobs can be encoded
		size += len(data) + overheadOf(reflect.ValueOf(&versions[n].Spec)) + step.ItemSize*len(versions[n].Secrets)
	}
	return size
}

// overheadOf estimates the memory used by a value's slices and maps, not counting string data. It uses reflection to cover every field.
func overheadOf(v reflect.Value) (size int) {
	switch v.Kind() {
	case reflect.Pointer:
		size = overheadOf(v.Elem())
	case reflect.Struct:
		for n := range v.NumField() {
			size += overheadOf(v.Field(n))
		}
	case reflect.Slice:
		each := max(step.ItemSize, 2*int(v.Type().Elem().Size())) // a decoded slice's capacity can be twice its length
		for n := range v.Len() {
			size += each + overheadOf(v.Index(n))
		}
	case reflect.Map:
		if v.Len() > 0 {
			size = step.MapSize
		}
		for items := v.MapRange(); items.Next(); {
			size += step.ItemSize + overheadOf(items.Value())
		}
	default:
	}
	return size
}

// Dependents returns the jobs that depend on e, sorted by age.
func (c *Cache) Dependents(e *Entry) []*Entry {
	return slices.SortedFunc(slices.Values(c.dependents[e.Name]), byAge)
}

// HasDependents reports whether any job depends on e.
func (c *Cache) HasDependents(e *Entry) bool { return len(c.dependents[e.Name]) > 0 }

// TouchDependents calls Touch for the jobs that depend on e. It can run thousands of times per request, so it must not search all jobs.
func (c *Cache) TouchDependents(e *Entry) {
	var idle []*Entry
	for _, o := range c.dependents[e.Name] {
		if !o.InReview {
			idle = append(idle, o)
		}
	}
	slices.SortFunc(idle, byAge)
	for _, o := range idle {
		c.Touch(o)
	}
}

// link records a job as a dependent of its predecessors, and as a user of its volumes.
func (c *Cache) link(e *Entry) {
	c.volumes.AddUser(&e.Job)
	before := e.Spec().Predecessors()
	for n, name := range before {
		if !slices.Contains(before[:n], name) { // skip duplicates, which would make the lists of dependents much longer
			c.dependents[name] = append(c.dependents[name], e)
		}
	}
}

// unlink undoes link. Call it before the current version changes.
func (c *Cache) unlink(e *Entry) {
	c.volumes.RemoveUser(&e.Job)
	for _, name := range e.Spec().Predecessors() {
		if c.dependents[name] = slices.DeleteFunc(c.dependents[name], func(o *Entry) bool { return o == e }); len(c.dependents[name]) == 0 {
			delete(c.dependents, name)
		}
	}
}
