package job

import (
	"strconv"
	"strings"
)

// Live reports whether an instance is meant to go on.
func Live(i *Instance) bool {
	return i.Phase == Starting || i.Phase == Running || i.Phase == Unreachable
}

// OutOfTouch reports whether the master's last report on an instance said that it's unreachable. The instance can be in any phase.
func OutOfTouch(i *Instance) bool {
	return i.TaskState == "TASK_UNREACHABLE"
}

// Split returns the instances that match, and the others.
func Split(all []*Instance, match func(*Instance) bool) (yes, no []*Instance) {
	room := make([]*Instance, 0, len(all)) // usually, one of the two gets nearly all
	if len(all) > 0 && match(all[0]) {
		yes = room
	} else {
		no = room
	}
	for _, i := range all {
		if match(i) {
			yes = append(yes, i)
		} else {
			no = append(no, i)
		}
	}
	return yes, no
}

// Count returns how many instances match.
func Count(all []*Instance, match func(*Instance) bool) (n int) {
	for _, i := range all {
		if match(i) {
			n++
		}
	}
	return n
}

// Without returns the instances that haven't ended, except for some.
func Without(all, some []*Instance) []*Instance {
	skip := make(map[*Instance]bool, len(some))
	for _, i := range some {
		skip[i] = true
	}
	rest, _ := Split(all, func(i *Instance) bool { return i.Phase.Active() && !skip[i] })
	return rest
}

// IndexesOf returns the indexes that some instances have.
func IndexesOf(instances []*Instance) map[int]bool {
	taken := make(map[int]bool, len(instances))
	for _, i := range instances {
		taken[i.Index] = true
	}
	return taken
}

// FreeIndexes returns the n lowest indexes from first on that no instance has, and that aren't done.
func FreeIndexes(instances []*Instance, first, n int, attempts []byte) (free []int) {
	if n <= 0 {
		return nil
	}
	taken := IndexesOf(instances)
	for index := first; len(free) < n; index++ {
		if !taken[index] && (attempts == nil || attempts[index] != Done) {
			free = append(free, index)
		}
	}
	return free
}

// SerialOf returns an instance's ID without the name of its job.
func SerialOf(i *Instance) string { return i.ID[strings.LastIndex(i.ID, ".")+1:] }

// Slot is the place that an instance passes on to its replacement: a revision and an index, as in "3/0".
type Slot string

// Slot returns the instance's slot.
func (i *Instance) Slot() Slot { return Slot(strconv.Itoa(i.Revision) + "/" + strconv.Itoa(i.Index)) }

// Of reports whether the slot belongs to a revision.
func (s Slot) Of(revision int) bool { return strings.HasPrefix(string(s), strconv.Itoa(revision)+"/") }
