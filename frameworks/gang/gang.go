// Package gang has the rules for placing tasks that must start together: which agents to choose, and how long to hold offers
// while waiting for more. The job scheduler and `mezzo mpirun` both use it. The package reads no clock and does no I/O.
package gang

import (
	"cmp"
	"slices"
	"time"
)

// Place is an agent that may get members of a gang.
type Place[T any] struct {
	Agent T
	// Room is the number of gang members that fit on the agent.
	Room int
	// Group names a set of agents, such as a rack. All members of a gang must run in the same group.
	Group string
}

// Arrange returns the groups that have room for n members, smallest first, so that large groups stay free for large gangs. If no group
// has enough room, it returns the largest group. Each group's places are sorted so that filling them in order uses the fewest agents.
func Arrange[T any](places []Place[T], n int) (groups [][]Place[T]) {
	members, room := map[string][]Place[T]{}, map[string]int{}
	var names []string
	for _, p := range places {
		if members[p.Group] == nil {
			names = append(names, p.Group)
		}
		members[p.Group], room[p.Group] = append(members[p.Group], p), room[p.Group]+p.Room
	}
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(room[a], room[b]) })
	for at, name := range names {
		if room[name] >= n || at == len(names)-1 {
			groups = append(groups, pack(members[name], n))
		}
	}
	return groups
}

// pack sorts places in the order in which n members should fill them. The largest places come first. Once the remaining
// members fit in a single place, pack picks the smallest place that can hold them.
func pack[T any](places []Place[T], n int) []Place[T] {
	slices.SortStableFunc(places, func(a, b Place[T]) int { return b.Room - a.Room })
	for at := range places {
		if places[at].Room < n {
			n -= places[at].Room
			continue
		}
		smallest := at
		for other := at; other < len(places) && places[other].Room >= n; other++ {
			if places[other].Room < places[smallest].Room {
				smallest = other
			}
		}
		places[at], places[smallest] = places[smallest], places[at]
		break
	}
	return places
}

// Period is the minimum time that a Hold keeps offers, and the minimum pause afterward. Jitter can make each up to twice as long.
const Period = 2 * time.Second

// maxDoublings limits how many times the pause doubles after failed holds. Longer pauses help when many gangs compete.
const maxDoublings = 3

// Hold decides when a gang keeps its offers. Frameworks can't see each other, so two gangs could each keep half of the cluster
// and deadlock. To avoid that, a gang releases its offers after a random time, and then pauses. The zero value is ready to use.
type Hold struct {
	// Began is when the current hold began. It's zero if there is none.
	Began time.Time
	// Until is when the hold or the pause ends.
	Until time.Time

	doublings int
}

// Keeps reports whether to keep offers now. chance is a random number from 0 to 1.
func (h *Hold) Keeps(now time.Time, chance float64) bool {
	switch length := Period + time.Duration(chance*float64(Period)); {
	case now.Before(h.Until):
	case h.Began.IsZero():
		h.Began, h.Until = now, now.Add(length)
	default:
		*h = Hold{Until: now.Add(length << h.doublings), doublings: min(h.doublings+1, maxDoublings)}
	}
	return !h.Began.IsZero()
}

// Stop ends a hold that is no longer needed. It doesn't end a pause.
func (h *Hold) Stop() {
	if !h.Began.IsZero() {
		*h = Hold{}
	}
}
