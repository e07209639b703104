package volume

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Claim says where one of a job's named volumes lets a new instance run.
type Claim struct {
	job.Volume

	job string
	// alone is set if the new instances can't write to the volume together. With reserve, they don't even take turns.
	alone, reserve bool
	// blockers has an instance that writes to the volume, by its machine. The zero machine stands for all.
	blockers map[fleet.Machine]*job.Instance
	// homes has the machine of each index, and owners the reverse.
	homes  map[int]fleet.Machine
	owners map[fleet.Machine]int
	// Found has the machines where other jobs have a local volume of this name, with one of those jobs. New indexes go there.
	Found map[fleet.Machine]string
	// suitable limits where the job's first instance can go, unless it's empty; see steer.
	suitable map[fleet.Machine]bool
}

// ClaimsOf returns the claims of a version's next instances. With vacated, they are as if the job had no instances but its peers.
func (vs *Volumes) ClaimsOf(v *job.Version, peers []*job.Instance, vacated bool) (all []*Claim) {
	s, staying := &v.Spec, map[*job.Instance]bool{}
	if !s.Task.HasVolume(Named) {
		return nil
	}
	for _, i := range peers {
		staying[i] = true
	}
	for _, volume := range s.Task.Volumes {
		if !Named(volume) {
			continue
		}
		cl := &Claim{Volume: volume, job: s.Name, alone: volume.Exclusive() && !v.Shares().Peers, blockers: map[fleet.Machine]*job.Instance{}}
		cl.reserve, all = cl.alone && s.Type == job.Service, append(all, cl)
		if volume.Local() && s.Type != job.System {
			vs.findHomes(cl, s)
		}
		if !volume.Written() {
			continue
		}
		vs.Look(len(vs.writers[idOf(volume)]))
		for i, w := range vs.writers[idOf(volume)] {
			own := i.Job == s.Name
			if (!own || !vacated || staying[i]) && !w.admits(writer{v.Shares(), volume.Shared}, own, job.Live(i) && (!own || staying[i])) {
				cl.block(vs.fleet.Locate(i.Home()), i)
			}
		}
		if ids := vs.strangers[s.Name]; len(ids) > 0 && volume.Exclusive() {
			cl.blockers[fleet.Machine{}] = &job.Instance{ID: ids[0], Phase: job.Killing}
		}
	}
	if !vacated {
		vs.steer(all, s)
	}
	return all
}

func (vs *Volumes) findHomes(cl *Claim, s *job.Spec) {
	cl.homes, cl.owners, cl.Found = map[int]fleet.Machine{}, map[fleet.Machine]int{}, map[fleet.Machine]string{}
	for index, h := range vs.homes[cl.Name][s.Name] {
		if h != (job.Home{}) {
			cl.homes[index], cl.owners[vs.fleet.Locate(h)] = vs.fleet.Locate(h), index
		}
	}
	rules := vs.fleet.RulesOf(s)
	byName := slices.DeleteFunc(slices.Clone(rules), func(r fleet.Rule) bool { return r.Attribute != "hostname" })
	for _, name := range slices.Sorted(maps.Keys(vs.homes[cl.Name])) {
		vs.Look(len(vs.homes[cl.Name][name]) * len(rules))
		for _, h := range vs.homes[cl.Name][name] {
			m := vs.fleet.Locate(h)
			if _, owned := cl.owners[m]; name == s.Name || h == (job.Home{}) || owned && cl.reserve {
				continue
			}
			// Of an agent that is away, only the name is known.
			if a := vs.fleet.AgentAt(h); a != nil && fleet.Mismatch(rules, a) == "" || a == nil && fleet.Mismatch(byName, &fleet.Agent{Attributes: map[string]string{"hostname": m.Host}}) == "" {
				cl.Found[m] = name
			}
		}
	}
}

func (cl *Claim) block(m fleet.Machine, i *job.Instance) {
	if !cl.Local() {
		m = fleet.Machine{}
	}
	if known := cl.blockers[m]; known == nil || i.ID < known.ID {
		cl.blockers[m] = i
	}
}

// Pins returns the machines of which an index must get one, or nil if it can go anywhere.
func (cl *Claim) Pins(index int) []fleet.Machine {
	if m, known := cl.homes[index]; known {
		return []fleet.Machine{m}
	}
	return slices.SortedFunc(maps.Keys(cl.Found), fleet.CompareMachines)
}

// Blocker returns an instance that keeps a new one from writing to the volume on a machine, or nil.
func (cl *Claim) Blocker(m fleet.Machine) *job.Instance {
	return cmp.Or(cl.blockers[fleet.Machine{}], cl.blockers[m])
}

// Allows reports whether an index would find the right data on a machine.
func (cl *Claim) Allows(index int, m fleet.Machine) bool {
	if home, known := cl.homes[index]; known {
		return m == home
	}
	_, owned := cl.owners[m]
	return (!owned || !cl.reserve) && (len(cl.Found) == 0 || cl.Found[m] != "") && cl.Suits(m)
}

// Homed reports whether an index has had the volume before.
func (cl *Claim) Homed(index int) bool {
	_, known := cl.homes[index]
	return known
}

// Owner returns the job whose data pins an index to a machine.
func (cl *Claim) Owner(index int, m fleet.Machine) string {
	if cl.Homed(index) {
		return cl.job
	}
	return cl.Found[m]
}

// Take notes a new instance.
func (cl *Claim) Take(i *job.Instance, m fleet.Machine) {
	cl.suitable = nil
	if cl.alone {
		cl.block(m, i)
	}
	if cl.homes != nil {
		cl.homes[i.Index], cl.owners[m] = m, i.Index
	}
	if cl.reserve {
		delete(cl.Found, m)
	}
}

// InUse says what a new instance can do about a blocker.
func (cl *Claim) InUse(i *job.Instance) string {
	switch {
	case job.OutOfTouch(i):
		return WaitingFor(i)
	case !job.Live(i):
		return fmt.Sprintf("waiting for %s to end, because it writes to the volume %.100q", i.ID, cl.Name)
	}
	return fmt.Sprintf("%s writes to the volume %.100q; if several instances may do that, set shared = true in all its volume blocks", i.ID, cl.Name)
}

// volumeID names a volume. With job.LocalDriver, it's another one on each machine.
type volumeID struct{ driver, name string }

func idOf(v job.Volume) volumeID { return volumeID{v.DriverName(), v.Name} }

// writer is how an instance writes to a volume. It does from its launch until the cluster says that it has ended.
type writer struct {
	job.Sharing

	shared bool
}

// AddWriter notes the volumes that an instance writes to.
func (vs *Volumes) AddWriter(i *job.Instance, v *job.Version) {
	for _, volume := range v.Spec.Task.Volumes {
		if id := idOf(volume); volume.Written() {
			if vs.writers[id] == nil {
				vs.writers[id] = map[*job.Instance]writer{}
			}
			vs.writers[id][i] = writer{v.Shares(), volume.Shared}
		}
	}
}

// RemoveWriter notes that an instance has ended.
func (vs *Volumes) RemoveWriter(i *job.Instance, t *job.Task) {
	for _, volume := range t.Volumes {
		if delete(vs.writers[idOf(volume)], i); len(vs.writers[idOf(volume)]) == 0 {
			delete(vs.writers, idOf(volume))
		}
	}
}

// admits reports whether a new instance can write to the volume, too. A peer is an instance of its job that stays.
func (w writer) admits(next writer, sameJob, peer bool) bool {
	if !sameJob {
		return w.shared && next.shared || w.Jobs && next.Jobs && peer
	}
	return (w.shared || w.Peers) && next.shared || w.Peers && next.Peers && peer
}

// Clash returns a volume to which the instances of two versions of a job can't write at once, or nil.
func Clash(old, next *job.Version) *job.Volume { return ClashAmong(old, next, Named) }

// ClashAmong is like clash, for the volumes that match.
func ClashAmong(old, next *job.Version, match func(job.Volume) bool) *job.Volume {
	for _, v := range next.Spec.Task.Volumes {
		if v.Written() && old.Spec.Task.HasVolume(func(o job.Volume) bool {
			return o.Written() && idOf(o) == idOf(v) && !writer{old.Shares(), o.Shared}.admits(writer{next.Shares(), v.Shared}, true, false)
		}) && match(v) {
			return &v
		}
	}
	return nil
}

// MayWrite reports whether an unreachable instance of a version must be waited for, because it may still be writing to a volume.
func (vs *Volumes) MayWrite(i *job.Instance, v *job.Version) bool {
	if vs.fleet.HasSuccessor(i) {
		return false
	}
	return i.Reservation != "" || v.Spec.Task.HasVolume(func(o job.Volume) bool { return o.Exclusive() && (o.Local() || !v.Shares().Peers) })
}

// WaitingFor tells the user what to do about an unreachable instance that may still write.
func WaitingFor(i *job.Instance) string {
	if i.Reservation != "" {
		return i.ID + " is unreachable; wait for its agent, or kill it with wipe=true to delete its persistent volumes and start elsewhere"
	}
	return fmt.Sprintf("%s is unreachable, and may still write to its volume; wait for its agent, or make sure that the machine is off, "+
		"and run: mezzo job abandon %s %.200s", i.ID, i.Job, i.Host)
}

// SetStranger notes whether a task that isn't an instance may still write to a job's volumes. While any does, the job gets no new writer.
func (vs *Volumes) SetStranger(name, id string, running bool) {
	vs.strangers[name] = slices.DeleteFunc(vs.strangers[name], func(other string) bool { return other == id })
	if running {
		vs.strangers[name] = append(vs.strangers[name], id)
	}
}

// ForgetStrangers is for a job that is purged.
func (vs *Volumes) ForgetStrangers(name string) { delete(vs.strangers, name) }
