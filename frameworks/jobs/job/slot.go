package job

import (
	"strconv"
	"strings"
)

// Slot is the place that an instance passes on to its replacement: a revision and an index, as in "3/0".
type Slot string

// Slot returns the instance's slot.
func (i *Instance) Slot() Slot { return Slot(strconv.Itoa(i.Revision) + "/" + strconv.Itoa(i.Index)) }

// Of reports whether the slot belongs to a revision.
func (s Slot) Of(revision int) bool { return strings.HasPrefix(string(s), strconv.Itoa(revision)+"/") }
