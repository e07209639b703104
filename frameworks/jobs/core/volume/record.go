package volume

import (
	"cmp"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Unused is a placeholder job name. Imported, retired and found volumes have no job, so their locations (job.Home) are
// stored under this name. That way, the scheduler knows where such a volume is if a job later asks for it.
const Unused = "_unused"

// recordSize is about how many bytes a job.LocalVolume takes, with its operation and its list of backups.
const recordSize = 4 << 10

// Records holds the records of a team's local volumes, and the agents' latest reports on those volumes.
type Records struct {
	*step.State

	fleet *fleet.Fleet
	// byKey mirrors job.State.Volumes. byStem and byName index the same records by job.Volume.Stem and by volume name.
	byKey          map[string]*job.LocalVolume
	byStem, byName map[string]map[string]*job.LocalVolume
	// awaiting has the records that wait for a handover, by key.
	awaiting map[string]*job.LocalVolume
	// changed is set when a waiting instance may now be able to start.
	changed bool

	unexpected int

	inventory
	survey
}

func newRecords(s *step.State, fl *fleet.Fleet, stored map[string]*job.LocalVolume) *Records {
	rs := &Records{
		State: s, fleet: fl, inventory: newInventory(), awaiting: map[string]*job.LocalVolume{},
		byKey: map[string]*job.LocalVolume{}, byStem: map[string]map[string]*job.LocalVolume{}, byName: map[string]map[string]*job.LocalVolume{},
	}
	for _, r := range stored {
		rs.index(r)
	}
	return rs
}

func (rs *Records) index(r *job.LocalVolume) {
	stem, _ := job.SplitVolumeName(r.Name)
	rs.unexpected += step.Rank(r.Unexpected) - step.Rank(cmp.Or(rs.byKey[r.Key], &job.LocalVolume{}).Unexpected)
	rs.byKey[r.Key] = r
	if delete(rs.awaiting, r.Key); r.Awaited() != nil {
		rs.awaiting[r.Key] = r
	}
	rs.byStem[stem] = step.Union(rs.byStem[stem], map[string]*job.LocalVolume{r.Key: r})
	rs.byName[r.Name] = step.Union(rs.byName[r.Name], map[string]*job.LocalVolume{r.Key: r})
}

// Get returns the record with the given key, or nil. The caller must not modify the record.
func (rs *Records) Get(key string) *job.LocalVolume { return rs.byKey[key] }

// All returns all records, sorted by name and machine.
func (rs *Records) All() []*job.LocalVolume {
	return slices.SortedFunc(maps.Values(rs.byKey), job.CompareVolumes)
}

// Named returns the records of the volumes with the given name, sorted by machine.
func (rs *Records) Named(name string) []*job.LocalVolume {
	return slices.SortedFunc(maps.Values(rs.byName[name]), job.CompareVolumes)
}

// On returns the record of the named volume on machine m, or nil.
func (rs *Records) On(name string, m fleet.Machine) (found *job.LocalVolume) {
	rs.Look(len(rs.byName[name]))
	for _, r := range rs.byName[name] {
		if rs.fleet.Locate(r.At) == m && (found == nil || r.Key < found.Key) {
			found = r
		}
	}
	return found
}

// Put stores a record, and assigns a new key if the record has none.
func (rs *Records) Put(r job.LocalVolume) *job.LocalVolume {
	if r.Key == "" {
		r.Key = rs.NewID()
	}
	r.At = job.Home{Agent: r.At.Agent, Host: r.At.Host, Port: r.At.Port}
	if old := rs.byKey[r.Key]; old == nil || old.State != r.State {
		rs.lookAgain(r.Key)
	}
	rs.index(&r)
	rs.store(r.Key, &r)
	return &r
}

// Edit applies change to a copy of r, stores the copy and returns it.
func (rs *Records) Edit(r *job.LocalVolume, change func(*job.LocalVolume)) *job.LocalVolume {
	next := *r
	change(&next)
	return rs.Put(next)
}

// Drop forgets a record.
func (rs *Records) Drop(r *job.LocalVolume) {
	stem, _ := job.SplitVolumeName(r.Name)
	rs.unexpected -= step.Rank(r.Unexpected)
	delete(rs.byKey, r.Key)
	delete(rs.awaiting, r.Key)
	delete(rs.sightings, r.Key)
	delete(rs.byStem[stem], r.Key)
	if len(rs.byStem[stem]) == 0 {
		delete(rs.byStem, stem)
	}
	delete(rs.byName[r.Name], r.Key)
	if len(rs.byName[r.Name]) == 0 {
		delete(rs.byName, r.Name)
	}
	rs.store(r.Key, nil)
}

func (rs *Records) store(key string, r *job.LocalVolume) {
	rs.Out.Change.Volumes = step.Union(rs.Out.Change.Volumes, map[string]*job.LocalVolume{key: r})
	rs.Out.Added += recordSize
	rs.changed = true
}

// Retire takes a volume out of service, and keeps its data. If an operation on the volume is running, Retire makes it fail.
func (rs *Records) Retire(r *job.LocalVolume) {
	switch {
	case r.State == job.VolumeArriving:
		rs.Drop(r)
		rs.Put(job.LocalVolume{Name: r.Staged, ID: r.ID, At: r.At, State: job.VolumeRetiring, Size: r.Size})
	case r.State == job.VolumePresent && r.Written:
		// The agent may now have a different volume under this name. If so, retire that one, so that the next job gets an empty volume.
		id := cmp.Or(rs.sightingOf(r).ID, r.ID)
		rs.Put(job.LocalVolume{Key: r.Key, Name: r.Name, ID: id, At: r.At, State: job.VolumeRetiring, Size: r.Size})
	case r.InService(): // there is no data, or the team doesn't own the data
		rs.Drop(r)
	}
}

// Delete schedules the deletion of a volume's data. If an operation on the volume is running, Delete makes it fail.
func (rs *Records) Delete(r *job.LocalVolume) {
	rs.Put(job.LocalVolume{Key: r.Key, Name: r.Name, ID: r.ID, At: r.At, State: job.VolumeDeleting, Size: r.Size})
}

// Expected returns the volumes that must already exist on a new instance's agent. The agent isn't allowed to create
// them. The result maps volume names to IDs. An unknown ID is "".
func (rs *Records) Expected(i *job.Instance, t *job.Task) (ids map[string]string) {
	for _, r := range rs.Of(i, t) {
		if r.State == job.VolumePresent || r.ID != "" {
			ids = step.Union(ids, map[string]string{r.Name: r.ID})
		}
	}
	return ids
}

// Of returns the records of an instance's local volumes.
func (rs *Records) Of(i *job.Instance, t *job.Task) (found []*job.LocalVolume) {
	for _, v := range t.Volumes {
		if !v.Local() {
			continue
		}
		if r := rs.On(v.NameFor(i.Index), rs.fleet.Locate(i.Home())); r != nil {
			found = append(found, r)
		}
	}
	return found
}

// bind makes sure that each of an instance's local volumes has a record. New records start in the given state.
func (rs *Records) bind(i *job.Instance, t *job.Task, state job.VolumeState) {
	for _, v := range t.Volumes {
		if v.Local() {
			rs.ensure(job.LocalVolume{Name: v.NameFor(i.Index), At: i.Home(), State: state, Written: v.Written()})
		}
	}
}

// ensure stores a record for a volume that has none. If the volume is retired, ensure puts it back into service.
func (rs *Records) ensure(wanted job.LocalVolume) {
	r := rs.On(wanted.Name, rs.fleet.Locate(wanted.At))
	switch {
	case r == nil:
		rs.Put(wanted)
	case r.State == job.VolumeRetired, wanted.Written && !r.Written && r.InService():
		rs.Edit(r, func(r *job.LocalVolume) {
			r.Written = r.Written || wanted.Written
			if r.State == job.VolumeRetired {
				r.State = job.VolumePresent
			}
		})
	}
}

// NoteStarted records that an instance has run. From now on, its volumes are never replaced by empty ones if they go missing.
func (vs *Volumes) NoteStarted(i *job.Instance, t *job.Task) {
	vs.NoteUsed(i)
	for _, r := range vs.Records.Of(i, t) {
		if r.State == job.VolumeNew {
			vs.Records.Edit(r, func(r *job.LocalVolume) { r.State, r.At = job.VolumePresent, i.Home() })
		}
		if r.Unexpected {
			vs.Records.Edit(r, func(r *job.LocalVolume) { r.Unexpected = false })
		}
		if stem, _ := job.SplitVolumeName(r.Name); len(vs.homes[stem][Unused]) > 0 && r.InService() && vs.hasJob(r) {
			vs.RemoveUnused(r)
		}
	}
}

// RecordOld creates records for volumes from older releases, which stored no records. Call it only after the agents
// have been listed. jobOf must return nil for a purged job.
func (vs *Volumes) RecordOld(jobOf func(string) *job.Job, instances map[string]*job.Instance) {
	unstarted := map[string]bool{}
	for _, i := range step.Sorted(instances) {
		unstarted[job.SerialOf(i)] = i.Started.IsZero()
		if j := jobOf(i.Job); j.Spec().Type == job.System && !i.Started.IsZero() {
			vs.Records.bind(i, j.TaskOf(i), job.VolumePresent)
		}
	}
	for _, stem := range slices.Sorted(maps.Keys(vs.homes)) {
		if stem != residence && len(vs.Records.byStem[stem]) == 0 {
			vs.recordHomes(stem, jobOf, unstarted)
		}
	}
}

func (vs *Volumes) recordHomes(name string, jobOf func(string) *job.Job, unstarted map[string]bool) {
	found := map[fleet.Machine]job.LocalVolume{}
	for _, user := range slices.Sorted(maps.Keys(vs.homes[name])) {
		j := jobOf(user)
		for _, h := range vs.homes[name][user] {
			if h == (job.Home{}) {
				continue
			}
			r := found[vs.fleet.Locate(h)]
			r.Name, r.At, r.State = name, h, cmp.Or(r.State, job.VolumeNew)
			r.Written = r.Written || j == nil || writes(j.Spec(), name)
			if !unstarted[h.First] {
				r.State = job.VolumePresent
			}
			found[vs.fleet.Locate(h)] = r
		}
	}
	for _, m := range slices.SortedFunc(maps.Keys(found), fleet.CompareMachines) {
		vs.Records.Put(found[m])
	}
}

func writes(s *job.Spec, stem string) bool {
	return s.Task.HasVolume(func(v job.Volume) bool { return v.Local() && v.Written() && v.Stem() == stem })
}

// Changed reports whether jobs that wait for a volume should be reviewed again, and resets the flag.
func (rs *Records) Changed() bool {
	changed := rs.changed
	rs.changed = false
	return changed
}
