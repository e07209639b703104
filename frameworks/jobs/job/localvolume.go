package job

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// LocalVolume is the scheduler's record of a local volume on one machine. State.Homes says which jobs use the volume. A
// stored record is never modified.
type LocalVolume struct {
	// Key is the record's key in State.Volumes. It stays the same when the volume is moved or restored.
	Key  string `json:"key"`
	Name string `json:"name"`
	// ID is the volume's ID, which is also stored with the data. It's empty until the agent reports it.
	ID    string      `json:"id,omitempty"`
	At    Home        `json:"at"`
	State VolumeState `json:"state"`
	// Listed is set once the agent has listed the volume. With some drivers and policies, a volume is never listed.
	Listed bool `json:"listed,omitempty"`
	// Written is set if one of the team's jobs has written to the volume. Otherwise, the data belongs to someone else.
	Written bool `json:"written,omitempty"`
	// Drained was set by release 0.3.0 on an anonymous volume whose agent was drained. Nothing reads it.
	Drained bool `json:"drained,omitempty"`
	// Unexpected is set if the scheduler found this copy while the jobs were using a volume of the same name on another
	// machine. That can happen after the scheduler's store is restored. A user must decide which copy is the right one.
	Unexpected bool `json:"unexpected,omitempty"`
	// Size is in bytes. It's 0 if it isn't known, or if the volume has no fixed size.
	Size uint64 `json:"size,omitempty"`
	// Fullness is how full the volume was at the last look, in percent.
	Fullness int `json:"fullness,omitempty"`
	// Staged is the copy's temporary name on its machine while the state is VolumeArriving.
	Staged string `json:"staged,omitempty"`
	// Handover brings a new volume the files that were at its path; see Awaited.
	Handover *Handover `json:"handover,omitempty"`
	// Operation is the volume's latest operation, or nil.
	Operation *Operation `json:"operation,omitempty"`
	Backups   Backups    `json:"backups,omitzero"`
}

// VolumeState says where a machine's copy of a volume is in its life cycle.
type VolumeState string

// The states of volumes.
const (
	VolumeNew      VolumeState = "new"      // no instance has run with the volume, so a launch may create it
	VolumePresent  VolumeState = "present"  // the volume has data, and is never created again
	VolumeArriving VolumeState = "arriving" // a complete copy is on the machine, and has yet to get the volume's name
	VolumeRetiring VolumeState = "retiring" // no job uses this copy anymore, and it has yet to get a RetiredName
	VolumeRetired  VolumeState = "retired"  // the copy has been renamed to a RetiredName
	VolumeScratch  VolumeState = "scratch"  // a temporary copy that a running operation needs
	VolumeDeleting VolumeState = "deleting" // the copy will be deleted as soon as its agent can be reached
)

// InService reports whether jobs can use the volume. It's false for leftover and scratch copies.
func (v *LocalVolume) InService() bool {
	return v.State == VolumeNew || v.State == VolumePresent || v.State == VolumeArriving
}

// Busy reports whether an operation is under way.
func (v *LocalVolume) Busy() bool { return v.Operation != nil && v.Operation.Phase.Active() }

const (
	anonymousMark = ".anonymous-"
	retiredMark   = ".retired-"
	scratchMark   = ".tmp-"
)

// RestoredNote is the key in State.Notes that marks a team's state as restored from a backup. Its value is JustRestored while
// launches wait for the agents to list their volumes. After that, it's the time when the scheduler stops asking agents that connect late.
const RestoredNote, JustRestored = "restored", "now"

// Doubt returns the warning to show for an Unexpected volume, whose data may be newer than the copy that the jobs use.
func (v *LocalVolume) Doubt() string {
	return fmt.Sprintf("%.200s has a volume %.100q that is newer than the restored backup of the cluster; "+
		"to choose the right copy, run: mezzo job volume adopt %.100[2]s --to MACHINE", v.At.Host, v.Name)
}

// ScratchName returns the name for an operation's temporary copy of a volume.
func ScratchName(name, operation string) string { return name + scratchMark + operation }

// IsScratch reports whether a name is a ScratchName.
func IsScratch(name string) bool {
	return strings.Contains(name, scratchMark) && RetiredFrom(name) == ""
}

// Stem returns the part of the volume's name that is the same for every index. Unless the volume is anonymous, that's the whole name.
func (v Volume) Stem() string {
	if v.Anonymous {
		return v.Name + anonymousMark
	}
	return v.Name
}

// NameFor returns the volume's actual name for the instance with the given index. Only an anonymous volume's name depends on the index.
func (v Volume) NameFor(index int) string {
	if !v.Anonymous {
		return v.Name
	}
	return v.Stem() + strconv.Itoa(index)
}

// StemOf returns the name that a volume's block has, given the name of the volume, or of a temporary or retired copy of it.
func StemOf(name string) string {
	for _, mark := range []string{scratchMark, retiredMark, anonymousMark} {
		name, _, _ = strings.Cut(name, mark)
	}
	return name
}

// SplitVolumeName splits a name from Volume.NameFor into its stem and index. The index is -1 unless the volume is anonymous.
func SplitVolumeName(name string) (stem string, index int) {
	at := strings.LastIndex(name, anonymousMark)
	if at < 0 {
		return name, -1
	}
	index, err := strconv.Atoi(name[at+len(anonymousMark):])
	if err != nil || index < 0 {
		return name, -1
	}
	return name[:at+len(anonymousMark)], index
}

// RetiredName returns the name that a copy gets if it's retired at the given time. The name keeps the team's prefix, so
// a job can still mount the copy under its new name.
func RetiredName(name string, now time.Time) string {
	return name + retiredMark + now.UTC().Format("20060102-150405")
}

// RetiredFrom undoes RetiredName. It returns "" if name isn't a retired name.
func RetiredFrom(name string) string {
	return name[:max(0, strings.LastIndex(name, retiredMark))]
}

// SortedVolumes returns the volume records, sorted by name and machine.
func (s *State) SortedVolumes() []*LocalVolume {
	return slices.SortedFunc(maps.Values(s.Volumes), CompareVolumes)
}

// CompareVolumes orders records by name and machine.
func CompareVolumes(a, b *LocalVolume) int {
	return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.At.Host, b.At.Host), cmp.Compare(a.Key, b.Key))
}

func mergeVolumes(old, changes map[string]*LocalVolume) map[string]*LocalVolume {
	if len(changes) == 0 {
		return old
	}
	merged := make(map[string]*LocalVolume, len(old)+len(changes))
	maps.Copy(merged, old)
	maps.Copy(merged, changes)
	maps.DeleteFunc(merged, func(_ string, v *LocalVolume) bool { return v == nil })
	return merged
}

// Hold is a service's claim on a volume that it writes to. It keeps other writers out even while the service has no instance.
type Hold struct {
	Driver string `json:"driver"`
	Name   string `json:"name"`
	Shared bool   `json:"shared,omitempty"`
}

// VolumeStatus is the status of a local volume, as shown to users.
type VolumeStatus struct {
	Name string `json:"name"`
	// ID is the volume's ID, which is stored with the data. A volume plugin may report none.
	ID string `json:"id,omitempty"`
	// Host is the machine where the data is, or was last seen.
	Host string `json:"host"`
	// State is "new" until an instance has run with the volume, and then "present". A copy that was replaced is
	// "retired". The states "arriving", "retiring" and "deleting" last until the machine has renamed or deleted the copy.
	State VolumeState `json:"state"`
	// Jobs lists the jobs that use the volume.
	Jobs []string `json:"jobs,omitempty"`
	// SizeBytes is 0 if nothing limits the volume. UsedBytes is 0 if it isn't known.
	SizeBytes uint64 `json:"size_bytes"`
	UsedBytes uint64 `json:"used_bytes"`
	// CapacityBytes is how much the volume's files can take now: the sum of what df shows as used and as available. It's 0 if it isn't known.
	CapacityBytes uint64 `json:"capacity_bytes,omitempty"`
	// Grows is set if the volume has no size, and grows by itself up to the team's share. Its size is then its capacity.
	Grows bool `json:"grows,omitempty"`
	// Problem says why no instance can get the volume, what is wrong with its backups, or that it's nearly full.
	Problem string `json:"problem,omitempty"`
	// Backups is set if a job has a backup block for the volume.
	Backups Backups `json:"backups,omitzero"`
	// Operation is the volume's latest operation.
	Operation *Operation `json:"operation,omitempty"`
	// Progress is set while an operation copies data.
	Progress Progress `json:"progress,omitzero"`
}

// VolumeNotes returns warnings about a job's data, such as missing backups, lost data, and paths whose files aren't kept.
func (s *State) VolumeNotes(j *Job, now time.Time) (notes []string) {
	if t := &j.Spec().Task; len(t.Backups()) > 0 || s.Notes[RestoredNote] != "" && t.HasVolume(Volume.Local) {
		for _, v := range s.Volumes {
			if stem, _ := SplitVolumeName(v.Name); v.Unexpected && t.HasVolume(func(o Volume) bool { return o.Stem() == stem }) {
				notes = append(notes, v.Doubt())
			}
			if v.Backups.Job == j.Name && v.BackupProblem(now) != "" {
				notes = append(notes, fmt.Sprintf("%s on %s: %s", v.Name, v.At.Host, v.BackupProblem(now)))
			}
		}
		slices.Sort(notes)
	}
	notes = append(notes, s.namesakeNotes(j.Spec())...)
	notes = append(notes, s.RoomNotes(j)...)
	if j.Emptied != "" {
		notes = append(notes, j.Emptied)
	}
	for _, path := range j.Unkept {
		notes = append(notes, fmt.Sprintf("%s isn't kept: the image names it as a VOLUME, but the job has no volume there, so each new instance starts without its files", path))
	}
	return notes
}
