package volume

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/core/fleet"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// Claim describes the limits that one of a job's named volumes puts on where a new instance can run.
type Claim struct {
	job.Volume

	job string
	// alone is set if only one new instance at a time may write to the volume. If reserve is set too, each index needs its own copy.
	alone, reserve bool
	// single is set if all of the job's instances must use the same local volume. split, if not empty, says why the job
	// can't tell which volume that is.
	single bool
	split  string
	// blockers maps each machine to an instance that writes to the volume there. The zero machine stands for all machines.
	blockers map[fleet.Machine]*job.Instance
	// holders maps each machine to another service that holds the volume there. The zero machine stands for all machines.
	holders map[fleet.Machine]string
	// busy maps an index to the instance that is writing to that index's anonymous volume.
	busy map[int]*job.Instance
	// hindrances maps each unusable copy of the volume to the reason why it's unusable. unchecked does the same for copies
	// that are unusable only until their agent has listed its volumes.
	hindrances, unchecked map[place]string
	// survey, if not empty, says why launches must wait until all agents have listed their volumes.
	survey string
	// homes maps each index to its machine. owners is the reverse map.
	homes  map[int]fleet.Machine
	owners map[fleet.Machine]int
	// Found maps a machine to a job that has a local volume with this name there. New indexes go to these machines.
	Found map[fleet.Machine]string
	// Planned is set if the volume doesn't exist yet. Found then holds the machines that a plan has chosen for it.
	Planned bool
	// suitable has the machines where the job's first instance may go. If it's empty, any machine will do. See steer.
	suitable map[fleet.Machine]bool
}

// place identifies one copy of a local volume. index is -1 unless the volume is anonymous.
type place struct {
	index   int
	machine fleet.Machine
}

// ClaimsOf returns the volume claims for a version's next instances. If vacated is true, it acts as if the job had no
// instances other than the given peers.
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
		cl := &Claim{
			Volume: volume, job: s.Name, alone: volume.Exclusive() && !volume.Anonymous && !v.Shares().Peers,
			blockers: map[fleet.Machine]*job.Instance{}, holders: map[fleet.Machine]string{},
		}
		cl.reserve, all = cl.alone && s.Type == job.Service, append(all, cl)
		if volume.Local() && s.Type != job.System {
			vs.findHomes(cl, s)
			vs.keepSingle(cl, s)
		}
		if volume.Local() {
			vs.findHindrances(cl, vacated)
		}
		if volume.Local() && !vacated {
			vs.findHandovers(cl)
		}
		if volume.Written() {
			vs.findWriters(cl, v, staying, vacated)
			vs.findHolders(cl, v)
		}
	}
	if !vacated {
		vs.steer(all, s)
	}
	return all
}

func (vs *Volumes) findWriters(cl *Claim, v *job.Version, staying map[*job.Instance]bool, vacated bool) {
	vs.Look(len(vs.writers[idOf(cl.Volume)]))
	cl.busy = map[int]*job.Instance{}
	for i, w := range vs.writers[idOf(cl.Volume)] {
		switch own := i.Job == cl.job; {
		case own && vacated && !staying[i]:
		case cl.Anonymous:
			cl.busy[i.Index] = i
		case !w.admits(writer{v.Shares(), cl.Shared}, own, job.Live(i) && (!own || staying[i])):
			cl.block(vs.fleet.Locate(i.Home()), i)
		}
	}
	vs.findStrangers(cl, vacated)
}

// findHindrances records which copies of the volume can't be used. If vacated is true (see ClaimsOf), it skips the launch-only checks.
func (vs *Volumes) findHindrances(cl *Claim, vacated bool) {
	records := vs.Records.byStem[cl.Stem()]
	vs.Look(len(records))
	cl.hindrances, cl.unchecked = map[place]string{}, map[place]string{}
	if !vacated {
		cl.survey = vs.Records.AwaitedSurvey()
	}
	for _, r := range records {
		_, index := job.SplitVolumeName(r.Name)
		at := place{index, vs.fleet.Locate(r.At)}
		why := vs.Records.Hindrance(r)
		switch {
		case why != "" && r.State == job.VolumePresent && vs.Records.Lost(r) && vs.Records.doubt(r) == "":
			vs.Records.want(vs.Records.sightings[r.Key].agent) // ask the agent again, since the lost volume may come back
			owner := cmp.Or(cl.Found[at.machine], cl.job)
			if _, own := cl.owners[at.machine]; own {
				owner = cl.job
			}
			cl.hindrances[at] = fmt.Sprintf("%s; if another copy is the right one, run: mezzo job volume adopt %.100s --to MACHINE; ", why, r.Name) + Remedies(r.Name, owner, at.machine.Host)
		case why != "":
			cl.hindrances[at] = why
		case !vacated:
			if why := vs.Records.unchecked(r); why != "" {
				cl.unchecked[at] = why
			}
		}
	}
}

// Remedies returns advice on how a job can continue after losing its volume on a machine.
func Remedies(volume, name, host string) string {
	abandon := fmt.Sprintf("to give up the data and start with an EMPTY volume, run: mezzo job abandon %s %.200s", name, host)
	if _, index := job.SplitVolumeName(volume); index >= 0 { // an anonymous volume has no backups
		return abandon
	}
	return fmt.Sprintf("to get its backup, run: mezzo job volume restore %.100s; %s", volume, abandon)
}

// Trust drops the checks that make a launch wait for the agents' volume lists.
func (cl *Claim) Trust() { cl.unchecked, cl.survey = nil, "" }

// Unchecked reports whether a launch must wait for an agent to list its volumes.
func (cl *Claim) Unchecked() bool { return len(cl.unchecked) > 0 || cl.survey != "" }

func (cl *Claim) holder(m fleet.Machine) string {
	return cmp.Or(cl.holders[fleet.Machine{}], cl.holders[m])
}

func (cl *Claim) placeOf(index int, m fleet.Machine) place {
	if !cl.Anonymous {
		index = -1
	}
	return place{index, m}
}

// Blocks reports whether an index must wait before it can use the volume on a machine.
func (cl *Claim) Blocks(index int, m fleet.Machine) bool {
	at := cl.placeOf(index, m)
	why := cmp.Or(cl.holder(m), cl.hindrances[at], cl.unchecked[at], cl.survey, cl.split)
	return cl.Blocker(m) != nil || cl.busy[index] != nil || why != ""
}

// Explain says why Blocks is true.
func (cl *Claim) Explain(index int, m fleet.Machine) string {
	at, writer := cl.placeOf(index, m), cmp.Or(cl.Blocker(m), cl.busy[index])
	switch {
	case cl.holder(m) != "":
		return cl.heldBy(cl.holder(m))
	case writer != nil && cl.isPredecessor(writer, index):
		return fmt.Sprintf("waiting for its turn to replace %s, which writes to the volume %.100q", writer.ID, cl.Name)
	case writer != nil && (cl.hindrances[at] == "" || job.OutOfTouch(writer)):
		return cl.InUse(writer)
	}
	return cmp.Or(cl.hindrances[at], cl.survey, cl.unchecked[at], cl.split)
}

// isPredecessor reports whether writer is this job's live instance with the given index. It's false unless each index has its own machine.
func (cl *Claim) isPredecessor(writer *job.Instance, index int) bool {
	apart := len(cl.homes) > 1 && len(cl.homes) == len(cl.owners)
	return apart && writer.Job == cl.job && writer.Index == index && job.Live(writer) && !job.OutOfTouch(writer)
}

func (vs *Volumes) findHomes(cl *Claim, s *job.Spec) {
	cl.homes, cl.owners, cl.Found = map[int]fleet.Machine{}, map[fleet.Machine]int{}, map[fleet.Machine]string{}
	for index, h := range vs.homes[cl.Stem()][s.Name] {
		if h != (job.Home{}) {
			cl.homes[index], cl.owners[vs.fleet.Locate(h)] = vs.fleet.Locate(h), index
		}
	}
	rules := vs.fleet.RulesOf(s)
	byName := slices.DeleteFunc(slices.Clone(rules), func(r fleet.Rule) bool { return r.Attribute != "hostname" })
	for _, name := range slices.Sorted(maps.Keys(vs.homes[cl.Stem()])) {
		vs.Look(len(vs.homes[cl.Stem()][name]) * len(rules))
		for _, h := range vs.homes[cl.Stem()][name] {
			m := vs.fleet.Locate(h)
			if _, owned := cl.owners[m]; name == s.Name || h == (job.Home{}) || owned && cl.reserve {
				continue
			}
			// If the agent is gone, its attributes are unknown, so check only the constraints on the host name.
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

// Pins returns the machines that an index is limited to, or nil if it can go anywhere.
func (cl *Claim) Pins(index int) []fleet.Machine {
	if m, known := cl.homes[index]; known {
		return []fleet.Machine{m}
	}
	return slices.SortedFunc(maps.Keys(cl.Found), fleet.CompareMachines)
}

// Blocker returns an instance that keeps a new instance from writing to the volume on a machine, or nil.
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

// Homed reports whether an index has used the volume before.
func (cl *Claim) Homed(index int) bool {
	_, known := cl.homes[index]
	return known
}

// Hosts yields each index that has used the volume, with its machine's host name.
func (cl *Claim) Hosts() iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for index, m := range cl.homes {
			if !yield(index, m.Host) {
				return
			}
		}
	}
}

// Owner returns the job whose data pins an index to a machine.
func (cl *Claim) Owner(index int, m fleet.Machine) string {
	if cl.Homed(index) {
		return cl.job
	}
	return cl.Found[m]
}

// Take records that a new instance uses the volume on machine m.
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
	if cl.single && cl.Found[m] == "" {
		cl.Found[m] = cl.job
	}
}

// SharingAdvice is shown for a job that is waiting for another writer to release a volume.
const SharingAdvice = "shared = true in all its volume blocks would admit several writers, which corrupts the files of most databases"

// InUse returns a message saying that the given instance blocks the volume, and what the user can do about it.
func (cl *Claim) InUse(i *job.Instance) string {
	switch {
	case job.OutOfTouch(i):
		return WaitingFor(i)
	case i.Job == "":
		return cl.waitingForStranger(i.ID)
	case !job.Live(i):
		return fmt.Sprintf("waiting for %s to end, because it writes to the volume %.100q", i.ID, cl.Name)
	}
	return fmt.Sprintf("%s writes to the volume %.100q; %s", i.ID, cl.Name, SharingAdvice)
}
