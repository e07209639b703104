// Package step has what all parts of the core share while it makes a step: the time, a budget that keeps the step short, and the effects.
package step

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// ItemSize is about how many bytes an item of a list or a map takes in memory, even if it has only three in JSON.
	ItemSize = 64
	// MapSize is for the map itself. Even the smallest has room for eight items.
	MapSize = 256
	// Limit is how many instances a step launches or ends.
	Limit = 1000
	// LooksPerChange is how many agents or instances can be examined in the time that it takes to change one instance.
	LooksPerChange = 100
	// Patience is how long to wait for the master to repeat something.
	Patience = 30 * time.Second
)

// State is the step that is being made.
type State struct {
	Now time.Time
	// Budget is how many more changes the step may make. It can become negative.
	Budget int
	Out    Effects
	// Seed makes IDs unique, so it must differ for every leader.
	Seed   string
	serial int64
}

// Effects is what a step has decided, besides the answers to offers.
type Effects struct {
	Change job.Change
	// Added is about how many bytes of memory Change takes.
	Added  int
	Events []job.Event
	Kill   []Task
	// Vacated has inverse offers to accept.
	Vacated []string
	// Revive is set if even declined offers may be useful now.
	Revive bool
	// Wake is when to make the next step if nothing happens before. It can be zero, for never.
	Wake time.Time
}

// Task identifies a task.
type Task struct{ ID, Agent string }

// Look charges the budget for examining n agents or instances.
func (s *State) Look(n int) { s.Budget -= n / LooksPerChange }

// WakeAt asks for a step at a time, unless that is zero.
func (s *State) WakeAt(t time.Time) { s.Out.Wake = Earlier(s.Out.Wake, t) }

// NewID returns an ID that no leader has used.
func (s *State) NewID() string {
	s.serial++
	return s.Seed + "-" + strconv.FormatInt(s.serial, 10)
}

// Sorted returns a map's values in the order of their keys.
func Sorted[T any](m map[string]T) (values []T) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

// Earlier returns the earlier of two times. The zero time means never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Rank returns 1 for true, so that it sorts after false.
func Rank(later bool) int {
	if later {
		return 1
	}
	return 0
}

// Union adds b to a, which can be nil, and returns the result.
func Union[T any](a, b map[string]T) map[string]T {
	if a == nil {
		return maps.Clone(b)
	}
	maps.Copy(a, b)
	return a
}

// Last returns the last n items.
func Last[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

// WithoutFirst is like list[1:], but clears the first item. The array would otherwise keep a job in memory even after it's purged.
func WithoutFirst[T any](list []*T) []*T {
	list[0] = nil
	return list[1:]
}
