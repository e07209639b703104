// Package volume decides where volumes let an instance run. It keeps each index with its data, prevents a second writer
// on a volume, and never lets an instance start with data that isn't its own.
package volume

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/step"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Volumes knows where a team's data is, and who writes to it.
type Volumes struct {
	*step.State

	fleet *fleet.Fleet

	Records *Records
	// holders has the services that hold a volume, by their names.
	holders map[volumeID]map[string]*job.Job
	// homes has job.State.Homes by job.Volume.Stem and job, and homesSize about how many bytes they take.
	homes     map[string]map[string][]job.Home
	homesSize int
	writers   map[volumeID]map[*job.Instance]writer
	// users has the jobs whose current versions name a local volume, by volume and job.
	users map[string]map[string]*job.Job
	// planned has the volumes whose only homes come from AssumeHomes, by their stems.
	planned map[string]bool
	// strangers has, for each job, the tasks that aren't instances, but may write to the job's volumes. They are being killed.
	strangers map[string][]string
	// releasable has the released reservations that can be destroyed. missing has when each of the others was first absent from the list.
	releasable map[fleet.Pool]bool
	missing    map[string]time.Time
}

// New continues from job.State.Homes and job.State.Volumes.
func New(s *step.State, fl *fleet.Fleet, homes map[string][]job.Home, records map[string]*job.LocalVolume) *Volumes {
	vs := &Volumes{
		State: s, fleet: fl,
		homes: map[string]map[string][]job.Home{}, writers: map[volumeID]map[*job.Instance]writer{}, strangers: map[string][]string{},
		users: map[string]map[string]*job.Job{}, holders: map[volumeID]map[string]*job.Job{}, Records: newRecords(s, fl, records),
		planned: map[string]bool{},
	}
	for key, stored := range homes {
		name, volume, _ := strings.Cut(key, " ") // see homeKey
		vs.putHomes(name, volume, stored)
	}
	return vs
}

// Named reports whether a volume comes from a driver, rather than being a host path.
func Named(v job.Volume) bool { return v.Name != "" }

// Stateful reports whether a version's volumes decide where or when its instances can start. If so, instances are replaced by index.
func Stateful(v *job.Version) bool {
	return v.Spec.Task.Resident() || v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Local() || o.Exclusive() })
}

// Bind records the volumes of a new instance. port is its agent's port. An instance with persistent volumes returns to
// reservation, or makes a new reservation if that argument is empty.
func (vs *Volumes) Bind(j *job.Job, i *job.Instance, v *job.Version, port int, reservation string) {
	if v.Spec.Task.HasVolume(Named) {
		i.AgentPort = port
		vs.AddWriter(i, v)
		vs.Settle(j, i, v, true)
		vs.Records.bind(i, &v.Spec.Task, job.VolumeNew)
		vs.hold(j, &v.Spec.Task)
	}
	if v.Spec.Task.Resident() {
		i.AgentPort, j.Settled = port, true
		vs.reside(i, &v.Spec, reservation)
	}
}

// HomeSize is about how many bytes a job.Home takes.
const HomeSize = 128

// MaxHomes limits the size of the homes, which purged jobs leave behind.
const MaxHomes = 16 << 20

// homeKey is the key of job.State.Homes. The name of a job has no spaces.
func homeKey(name, volume string) string { return name + " " + volume }

func (vs *Volumes) putHomes(name, volume string, homes []job.Home) {
	size := func(list []job.Home) int {
		return min(len(list), 1)*(step.MapSize+len(name)+len(volume)) + len(list)*HomeSize
	}
	vs.homesSize += size(homes) - size(vs.homes[volume][name])
	vs.homes[volume] = step.Union(vs.homes[volume], map[string][]job.Home{name: homes})
	if len(homes) == 0 {
		if delete(vs.homes[volume], name); len(vs.homes[volume]) == 0 {
			delete(vs.homes, volume)
		}
	}
}

// setHome changes and stores the home of one index. The zero Home removes it.
func (vs *Volumes) setHome(name, volume string, index int, h job.Home) {
	key, homes := homeKey(name, volume), vs.homes[volume][name]
	if index < len(homes) && homes[index] == h {
		return
	}
	if _, copied := vs.Out.Change.Homes[key]; !copied {
		homes = slices.Clone(homes) // the store shares the list
		vs.Out.Added += len(homes) * HomeSize
	}
	homes = append(homes, make([]job.Home, max(0, index+1-len(homes)))...)
	for homes[index] = h; len(homes) > 0 && homes[len(homes)-1] == (job.Home{}); {
		homes = homes[:len(homes)-1]
	}
	vs.putHomes(name, volume, homes)
	vs.Out.Change.Homes = step.Union(vs.Out.Change.Homes, map[string][]job.Home{key: homes})
}

func (vs *Volumes) homeOf(i *job.Instance, v job.Volume) job.Home {
	return vs.HomeOf(User{i.Job, i.Index}, v)
}

// HomesOf returns the homes of a job's local volume, by index. The caller must not modify them.
func (vs *Volumes) HomesOf(volume, name string) []job.Home { return vs.homes[volume][name] }

// Settle makes an instance's agent the home of its index. System jobs need none, because they never move.
func (vs *Volumes) Settle(j *job.Job, i *job.Instance, v *job.Version, launching bool) {
	for _, volume := range v.Spec.Task.Volumes {
		if volume.Local() && v.Spec.Type != job.System {
			h := i.Home()
			if launching && vs.homeOf(i, volume) == (job.Home{}) {
				h.First = job.SerialOf(i)
			}
			j.Settled = true
			vs.setHome(j.Name, volume.Stem(), i.Index, h)
		}
	}
}

// Unsettle removes the homes that were created for an instance that never ran. They have no data to return to.
func (vs *Volumes) Unsettle(i *job.Instance, t *job.Task) {
	for _, volume := range t.Volumes {
		if volume.Local() && vs.homeOf(i, volume).First == job.SerialOf(i) {
			vs.setHome(i.Job, volume.Stem(), i.Index, job.Home{})
		}
	}
	for _, r := range vs.Records.Of(i, t) {
		if r.State == job.VolumeNew && len(vs.UsersOf(r)) == 0 {
			vs.Records.Drop(r)
		}
	}
	vs.Records.Recheck(i, t)
}

// DropSpareHomes removes a job's homes, which would otherwise outlive the job. It keeps a home if no other job has one on that machine.
func (vs *Volumes) DropSpareHomes(s *job.Spec) {
	for _, volume := range s.Task.Volumes {
		all := vs.homes[volume.Name]
		if len(all[s.Name]) == 0 {
			continue
		}
		known := map[fleet.Machine]bool{}
		for name, homes := range all {
			for n := 0; n < len(homes) && name != s.Name; n++ {
				known[vs.fleet.Locate(homes[n])] = true
			}
			vs.Look(len(homes))
		}
		for index, h := range slices.Backward(slices.Clone(all[s.Name])) {
			if known[vs.fleet.Locate(h)] {
				vs.setHome(s.Name, volume.Name, index, job.Home{})
			}
		}
	}
}

// CheckHomes refuses more local volumes if too many are remembered. Forgetting one would lose its data.
func (vs *Volumes) CheckHomes(versions []*job.Version) error {
	for _, v := range versions {
		unknown := func(o job.Volume) bool {
			return o.Local() && v.Spec.Type != job.System && vs.homes[o.Stem()][v.Spec.Name] == nil
		}
		if err := vs.CheckRoom(); err != nil && v.Spec.Task.HasVolume(unknown) {
			return err
		}
	}
	return nil
}

// CheckRoom returns an error if the team may have no more local volumes.
func (vs *Volumes) CheckRoom() error {
	if vs.homesSize <= MaxHomes {
		return nil
	}
	return fmt.Errorf("%w: the list of the team's local volumes has more than %d MiB; delete those that no job needs, and their data, with `mezzo job volume delete`",
		job.ErrConflict, MaxHomes>>20)
}
