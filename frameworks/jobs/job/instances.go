package job

import (
	"strconv"
	"strings"
)

// Live reports whether an instance is meant to keep running: it hasn't ended, and isn't being stopped.
func Live(i *Instance) bool {
	return i.Phase == Starting || i.Phase == Running || i.Phase == Unreachable
}

// OutOfTouch reports whether the master's last report on an instance said that it's unreachable. The instance can be in any phase.
func OutOfTouch(i *Instance) bool {
	return i.TaskState == "TASK_UNREACHABLE"
}

// Split returns the instances that match, and the others.
func Split(all []*Instance, match func(*Instance) bool) (yes, no []*Instance) {
	room := make([]*Instance, 0, len(all)) // preallocate only one of the two results, because one usually gets nearly all instances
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

// Without returns the active instances of the first slice that aren't in the second slice.
func Without(all, some []*Instance) []*Instance {
	skip := make(map[*Instance]bool, len(some))
	for _, i := range some {
		skip[i] = true
	}
	rest, _ := Split(all, func(i *Instance) bool { return i.Phase.Active() && !skip[i] })
	return rest
}

// IndexesOf returns the set of the instances' indexes.
func IndexesOf(instances []*Instance) map[int]bool {
	taken := make(map[int]bool, len(instances))
	for _, i := range instances {
		taken[i.Index] = true
	}
	return taken
}

// FreeIndexes returns the n lowest indexes that have no instance, starting at first. It also skips the indexes that
// are marked Done in attempts, which is a Run.Attempts slice or nil.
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

// Slot is a revision and an index, as in "3/0". When an instance is replaced, the replacement inherits its slot.
type Slot string

// Slot returns the instance's slot.
func (i *Instance) Slot() Slot { return Slot(strconv.Itoa(i.Revision) + "/" + strconv.Itoa(i.Index)) }

// Of reports whether the slot belongs to a revision.
func (s Slot) Of(revision int) bool { return strings.HasPrefix(string(s), strconv.Itoa(revision)+"/") }
