package lease

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/container/clusternet"
)

// LaunchedName returns the name of the document that holds an agent's [Launched] value.
func LaunchedName(agentID string) string { return "launched/" + agentID }

// Launched lists the principals that have unfinished tasks on the cluster network on one agent. The leading master writes this
// document itself, not through its plugin. It does so whenever the agent writes a Request, and after each periodic check of the tasks.
type Launched struct {
	Containers []string `json:"containers"`
	FrontDoors []string `json:"front_doors"`
	// Misses maps KIND/PRINCIPAL to the number of checks in a row that found no task of that group. After a few misses, the
	// leader drops the group. Misses is nil if an older master wrote the document, because older masters make no such checks.
	// A group with a zone is listed only here, as KEY/PRINCIPAL; see clusternet.ZoneKey.
	Misses map[string]int `json:"misses"`
}

// Standing is the state of a group's blocks on an agent.
type Standing int

const (
	// Withdrawn address blocks are no longer in use.
	Withdrawn Standing = iota
	// Closing blocks still carry traffic, but get no new containers.
	Closing
	// Open blocks are in full use.
	Open
)

// closingMisses is how many checks in a row must find no task before an address block becomes Closing. The delay keeps it Open between
// short tasks. It becomes Withdrawn only a few checks later, which gives the leader time to notice a task that has just started.
const closingMisses = 2

// StandingOf returns the state of a group's blocks. It returns false if the state is unknown, because an older master wrote the document.
func (l Launched) StandingOf(g Group) (Standing, bool) {
	switch misses, known := l.Misses[g.name()]; {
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
	if g.Zone != "" {
		misses, known := l.Misses[g.name()]
		return known && misses == 0
	}
	if g.Kind == FrontDoor {
		return slices.Contains(l.FrontDoors, g.Principal)
	}
	return slices.Contains(l.Containers, g.Principal)
}

// name returns the group's key in Launched.Misses.
func (g Group) name() string {
	if g.Zone != "" {
		return clusternet.ZoneKey(g.Zone) + "/" + g.Principal
	}
	return string(g.Kind) + "/" + g.Principal
}
