package job

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// nearlyFull is the Fullness from which users are warned.
const nearlyFull = 90

// Fullness returns how full a volume is in percent, rounded up as df does. Without a capacity, it goes by the size. Without both, it's 0.
func Fullness(used, capacity, size uint64) int {
	if capacity = cmp.Or(capacity, size); capacity == 0 {
		return 0
	}
	return int(min(math.Ceil(100*float64(used)/float64(capacity)), 100))
}

// RoomProblem says that a volume is nearly full, and what to do. Otherwise, it returns "".
func (v *LocalVolume) RoomProblem() string {
	if v.Fullness < nearlyFull || v.State != VolumePresent {
		return ""
	}
	if v.Size == 0 {
		return fmt.Sprintf("it's %d%% full, and the team's share of the disk is running out; delete files or other volumes, "+
			"or run: mezzo job volume move %s --to MACHINE", v.Fullness, v.Name)
	}
	return fmt.Sprintf("it's %d%% full; delete files, or run: mezzo job volume grow %s %dMiB", v.Fullness, v.Name, v.Size>>19)
}

// RoomNotes returns a warning for each of a job's volumes that is nearly full.
func (s *State) RoomNotes(j *Job) (notes []string) {
	t := &j.Spec().Task
	if !t.HasVolume(Volume.Local) {
		return nil
	}
	for _, v := range s.Volumes {
		if problem := v.RoomProblem(); problem != "" {
			if stem, _ := SplitVolumeName(v.Name); t.HasVolume(func(o Volume) bool { return o.Local() && o.Stem() == stem }) {
				notes = append(notes, fmt.Sprintf("%s on %s: %s", v.Name, v.At.Host, problem))
			}
		}
	}
	slices.Sort(notes)
	return notes
}
