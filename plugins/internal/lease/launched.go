package lease

import "slices"

// LaunchedName returns the name of the document with an agent's Launched.
func LaunchedName(agentID string) string { return "launched/" + agentID }

// Launched lists the principals that have unfinished tasks on the network on one agent. The leading master itself
// writes it, together with each Request, and after each of its regular checks.
type Launched struct {
	Containers []string `json:"containers"`
	FrontDoors []string `json:"front_doors"`
	// Misses maps KIND/PRINCIPAL to the number of consecutive checks that found no task of that group. After a few, the
	// leader drops the group. It's nil if an older master, which makes no such checks, wrote the document.
	Misses map[string]int `json:"misses"`
}

// Standing says what an agent may do with a group's blocks.
type Standing int

const (
	// Withdrawn blocks are out of use.
	Withdrawn Standing = iota
	// Closing blocks still carry traffic, but get no new containers.
	Closing
	// Open blocks are in full use.
	Open
)

// closingMisses is the number of misses at which a block starts closing. The time before lets short tasks follow each
// other, and the time after lets the leader see the last start.
const closingMisses = 2

// StandingOf returns the standing of a group's blocks. It returns false if the document doesn't say.
func (l Launched) StandingOf(g Group) (Standing, bool) {
	switch misses, known := l.Misses[string(g.Kind)+"/"+g.Principal]; {
	case l.Has(g), known && misses < closingMisses:
		return Open, true
	case known:
		return Closing, true
	default:
		return Withdrawn, l.Misses != nil
	}
}

// Has reports whether the agent has a task of a group.
func (l Launched) Has(g Group) bool {
	if g.Kind == FrontDoor {
		return slices.Contains(l.FrontDoors, g.Principal)
	}
	return slices.Contains(l.Containers, g.Principal)
}
