package volume

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// User identifies a volume's user by job name and instance index. The job may have been purged. For a system job, Index is -1.
type User struct {
	Job   string
	Index int
}

// UsersOf returns a volume's users, sorted by job and index.
func (vs *Volumes) UsersOf(r *job.LocalVolume) (users []User) {
	stem, only := job.SplitVolumeName(r.Name)
	m := vs.fleet.Locate(r.At)
	for _, name := range slices.Sorted(maps.Keys(vs.homes[stem])) {
		vs.Look(len(vs.homes[stem][name]))
		for index, h := range vs.homes[stem][name] {
			if h != (job.Home{}) && (only < 0 || index == only) && vs.fleet.Locate(h) == m {
				users = append(users, User{name, index})
			}
		}
	}
	for _, j := range vs.Naming(r.Name) {
		if j.Spec().Type == job.System && r.InService() {
			users = append(users, User{j.Name, -1})
		}
	}
	return users
}

// Naming returns the jobs whose current versions use a local volume with the given name, on any machine.
func (vs *Volumes) Naming(name string) []*job.Job {
	stem, _ := job.SplitVolumeName(name)
	return step.Sorted(vs.users[stem])
}

// NamesOn returns the volumes that would have to move if a machine were gone for good. It leaves out the volumes of system jobs.
func (vs *Volumes) NamesOn(m fleet.Machine) (names []string) {
	for _, r := range vs.Records.All() {
		if r.State == job.VolumePresent && vs.fleet.Locate(r.At) == m && slices.ContainsFunc(vs.UsersOf(r), func(u User) bool { return u.Index >= 0 }) {
			names = append(names, r.Name)
		}
	}
	return names
}

// HomeOf returns where a user's copy of a local volume is. It returns the zero Home if there is no copy yet.
func (vs *Volumes) HomeOf(u User, v job.Volume) job.Home {
	if homes := vs.homes[v.Stem()][u.Job]; u.Index >= 0 && u.Index < len(homes) {
		return homes[u.Index]
	}
	return job.Home{}
}

// SetHome records which machine holds the named volume for u, which pins u to that machine. The zero Home unpins u.
func (vs *Volumes) SetHome(u User, name string, h job.Home) {
	if stem, _ := job.SplitVolumeName(name); u.Index >= 0 { // a system job's instances are never pinned
		vs.setHome(u.Job, stem, u.Index, h)
	}
}

// AddUnused registers a volume that no job has used yet, so that jobs can find it.
func (vs *Volumes) AddUnused(r *job.LocalVolume) {
	stem, index := job.SplitVolumeName(r.Name)
	if index < 0 {
		index = len(vs.homes[stem][Unused])
	}
	if index < job.MaxCount {
		vs.setHome(Unused, stem, index, r.At)
	}
}

// RemoveUnused undoes AddUnused.
func (vs *Volumes) RemoveUnused(r *job.LocalVolume) {
	for _, u := range vs.UsersOf(r) {
		if u.Job == Unused {
			vs.SetHome(u, r.Name, job.Home{})
		}
	}
}

// Abandon forgets a job's local volumes on a host, and returns all jobs that lost a volume. If the job was a volume's last
// writer, the readers lose the volume, too. A volume with no users left is retired. jobOf must return nil for a purged job.
func (vs *Volumes) Abandon(name, host string, jobOf func(string) *job.Job) (losers map[string]bool) {
	losers = map[string]bool{}
	for _, stem := range slices.Sorted(maps.Keys(vs.homes)) {
		if stem == residence || !vs.forgetHomes(name, stem, host) {
			continue
		}
		losers[name] = true
		for _, other := range vs.followers(name, stem, host, jobOf) {
			if vs.forgetHomes(other, stem, host) {
				losers[other] = true
			}
		}
		for _, r := range step.Sorted(vs.Records.byStem[stem]) {
			if vs.isOn(r.At, host) && len(vs.UsersOf(r)) == 0 {
				vs.Records.Retire(r)
			}
		}
	}
	if j := jobOf(name); j != nil && j.Spec().Type == job.System && vs.abandonLost(j.Spec(), host) {
		losers[name] = true
	}
	return losers
}

// followers returns the other jobs that must give up a volume when the given job abandons it. This includes all purged jobs.
// Otherwise, the scheduler would find the old copy through their records, and place the given job there again. If the given job
// is the last writer, the result also includes the readers, or they would keep using the old copy.
func (vs *Volumes) followers(name, stem, host string, jobOf func(string) *job.Job) (purged []string) {
	var readers []string
	lastWriter := jobOf(name) != nil && writes(jobOf(name).Spec(), stem)
	for _, other := range slices.Sorted(maps.Keys(vs.homes[stem])) {
		switch j := jobOf(other); {
		case j == nil:
			purged = append(purged, other)
		case !writes(j.Spec(), stem):
			readers = append(readers, other)
		case slices.ContainsFunc(vs.homes[stem][other], func(h job.Home) bool { return vs.isOn(h, host) }):
			lastWriter = false
		}
	}
	if lastWriter {
		return append(purged, readers...)
	}
	return purged
}

// abandonLost retires a system job's lost volumes on a host. A system job can't move, so it keeps the volumes that aren't lost.
func (vs *Volumes) abandonLost(s *job.Spec, host string) (found bool) {
	for _, stem := range localNames(s) {
		for _, r := range step.Sorted(vs.Records.byStem[stem]) {
			if r.InService() && vs.isOn(r.At, host) && vs.Records.Lost(r) {
				vs.Records.Retire(r)
				found = true
			}
		}
	}
	return found
}

func (vs *Volumes) isOn(h job.Home, host string) bool {
	return h != (job.Home{}) && (h.Host == host || vs.fleet.Locate(h).Host == host)
}

func (vs *Volumes) forgetHomes(name, volume, host string) (found bool) {
	for index, h := range slices.Clone(vs.homes[volume][name]) {
		if vs.isOn(h, host) {
			vs.setHome(name, volume, index, job.Home{})
			found = true
		}
	}
	return found
}

// Forget cleans up after a purged job, and deletes its anonymous volumes. Named volumes outlive the job, so Forget normally
// remembers which machines hold them. It may drop that information if the job is a preview, a one-off job or a restic job.
func (vs *Volumes) Forget(j *job.Job) {
	vs.setHolds(j, nil)
	for _, version := range j.Versions {
		for _, v := range version.Spec.Task.Volumes {
			switch {
			case v.Anonymous || v.Local() && version.Spec.RunsRestic():
				vs.forgetVolume(j.Name, v)
			case v.Local() && (version.Spec.Preview || version.Spec.OneOff):
				vs.forgetTemporary(j, v)
			}
		}
	}
}

// DeletedWith predicts which of j's anonymous and preview volumes Forget will delete. It assumes that all pending purges finish.
func (vs *Volumes) DeletedWith(j *job.Job) (names []string) {
	for _, version := range j.Versions {
		for _, v := range version.Spec.Task.Volumes {
			for index, h := range vs.homes[v.Stem()][j.Name] {
				if v.Anonymous && h != (job.Home{}) {
					names = append(names, v.NameFor(index))
				}
			}
			if v.Local() && !v.Anonymous && version.Spec.Preview && len(vs.Records.byName[v.Name]) > 0 && !vs.outlastsPreviews(j, v.Name) {
				names = append(names, v.Name)
			}
		}
	}
	return names
}

// outlastsPreviews reports whether a job other than j has used the named volume or is going to. It ignores purged previews.
func (vs *Volumes) outlastsPreviews(j *job.Job, name string) bool {
	others := maps.Clone(vs.homes[name])
	delete(others, j.Name)
	for _, o := range vs.Naming(name) {
		if !o.Purge || !o.Spec().Preview {
			return true
		}
		delete(others, o.Name)
	}
	return len(others) > 0
}

// forgetTemporary cleans up a named volume of a purged preview or one-off job. It deletes the volume, unless another
// job has used the volume or is about to. A one-off job's volume is deleted only if it's named after the job.
func (vs *Volumes) forgetTemporary(j *job.Job, v job.Volume) {
	hasOthers := slices.ContainsFunc(slices.Collect(maps.Keys(vs.homes[v.Name])), func(name string) bool { return name != j.Name })
	isWanted := slices.ContainsFunc(vs.Naming(v.Name), func(o *job.Job) bool { return !o.Purge || !o.Spec().Preview })
	isBorrowed := !j.Spec().Preview && !strings.HasSuffix(v.Name, path.Base(j.Name))
	switch {
	case hasOthers:
		vs.forgetVolume(j.Name, v)
	case isWanted || isBorrowed: // keep this job's entry in vs.homes, since nothing else says which machine has the data
	default:
		vs.forgetVolume(j.Name, v)
		for _, r := range step.Sorted(vs.Records.byName[v.Name]) {
			vs.Records.Delete(r)
		}
	}
}

func (vs *Volumes) forgetVolume(name string, v job.Volume) {
	for index, h := range slices.Backward(slices.Clone(vs.homes[v.Stem()][name])) {
		if h == (job.Home{}) {
			continue
		}
		vs.setHome(name, v.Stem(), index, job.Home{})
		if r := vs.Records.On(v.NameFor(index), vs.fleet.Locate(h)); r != nil && v.Anonymous {
			vs.Records.Delete(r)
		}
	}
}
