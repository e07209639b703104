// Package volume decides where an instance can run, given its volumes. It keeps each instance index on the machine that has its data
// (its home), prevents a second writer on a volume, and never lets an instance start with data that isn't its own.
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

// Volumes tracks where a team's volumes are, and which instances write to them.
type Volumes struct {
	*step.State

	fleet *fleet.Fleet

	Records *Records
	// holders maps each volume to the services that hold it, by job name.
	holders map[volumeID]map[string]*job.Job
	// homes is job.State.Homes, indexed by job.Volume.Stem and then by job name. homesSize is its approximate size in bytes.
	homes     map[string]map[string][]job.Home
	homesSize int
	writers   map[volumeID]map[*job.Instance]writer
	// users maps a local volume's Stem to the jobs whose current versions use the volume. The inner map is keyed by job name.
	users map[string]map[string]*job.Job
	// planned has the Stem of each volume that doesn't exist yet, but that a plan has assigned to agents; see AssumeHomes.
	planned map[string]bool
	// strangers has the tasks that belong to no instance, by ID.
	strangers map[string]Stranger
	// releasable is the set of released reservations that can be destroyed. missing records when each released
	// reservation was first found missing from its agent.
	releasable map[fleet.Pool]bool
	missing    map[string]time.Time
}

// New returns a Volumes that is initialized from job.State.Homes and job.State.Volumes.
func New(s *step.State, fl *fleet.Fleet, homes map[string][]job.Home, records map[string]*job.LocalVolume) *Volumes {
	vs := &Volumes{
		State: s, fleet: fl,
		homes: map[string]map[string][]job.Home{}, writers: map[volumeID]map[*job.Instance]writer{}, strangers: map[string]Stranger{},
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

// Bind records the volumes of a new instance. The port argument is the agent's port. An instance with persistent
// volumes reuses the given reservation, or creates a new one if that argument is empty.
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

// HomeSize is the approximate size of a job.Home in bytes.
const HomeSize = 128

// MaxHomes limits the total size of a team's job.Home records, in bytes. The records pile up, because purging a job doesn't remove them.
const MaxHomes = 16 << 20

// homeKey returns a key of job.State.Homes. A space is a safe separator, because job names have no spaces.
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

// setHome records which agent holds a job's volume for one instance index. The zero Home removes the record.
func (vs *Volumes) setHome(name, volume string, index int, h job.Home) {
	key, homes := homeKey(name, volume), vs.homes[volume][name]
	if index < len(homes) && homes[index] == h {
		return
	}
	if _, copied := vs.Out.Change.Homes[key]; !copied {
		homes = slices.Clone(homes) // the store uses the same slice, so don't modify it in place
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

// HomesOf returns the agents that hold a job's local volume, by instance index. The caller must not modify the slice.
func (vs *Volumes) HomesOf(volume, name string) []job.Home { return vs.homes[volume][name] }

// Settle records that an instance's agent holds the local volumes for the instance's index. It skips system jobs, which never move.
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

// Unsettle undoes Settle for an instance that never ran. It forgets only the volumes that were new to that instance, which have no data.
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

// DropSpareHomes removes a job's redundant job.Home records: those for which another job records the same volume on the same machine.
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

// CheckHomes rejects versions that add local volumes once the team has reached MaxHomes. Forgetting where old volumes are would lose data.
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

// CheckRoom returns an error if the team has reached its limit on local volumes.
func (vs *Volumes) CheckRoom() error {
	if vs.homesSize <= MaxHomes {
		return nil
	}
	return fmt.Errorf("%w: the list of the team's local volumes has more than %d MiB; delete those that no job needs, and their data, with `mezzo job volume delete`",
		job.ErrConflict, MaxHomes>>20)
}
