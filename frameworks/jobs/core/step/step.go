// Package step holds the state that the whole core shares during a step: the time, a budget that keeps the step short, and the effects.
package step

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	// ItemSize estimates the bytes of memory that a list or map item takes, even if the item is as short as three bytes in JSON.
	ItemSize = 64
	// MapSize is the approximate memory use of a map itself in bytes. Even the smallest map has room for eight items.
	MapSize = 256
	// Limit is the budget of a step: the maximum number of instances that one step launches or ends.
	Limit = 1000
	// LooksPerChange is how many agents or instances can be examined in the time that it takes to change one instance.
	LooksPerChange = 100
	// Patience is how long to wait for the master to repeat an offer or other information.
	Patience = 30 * time.Second
)

// State is the state of the current step.
type State struct {
	Now time.Time
	// Budget is how many more changes the step may make. It can become negative.
	Budget int
	Out    Effects
	// Seed makes IDs unique, so it must differ for every leader.
	Seed   string
	serial int64
}

// Effects holds a step's decisions, other than its answers to offers.
type Effects struct {
	Change job.Change
	// Added is the approximate memory use of the Change field, in bytes.
	Added  int
	Events []job.Event
	Kill   []Task
	// Vacated has the IDs of the inverse offers to accept.
	Vacated []string
	// Revive is set if the master should resend declined offers, because they may be useful now.
	Revive bool
	// Wake is when to run the next step if no event arrives sooner. Zero means never.
	Wake time.Time
}

// Task identifies a task.
type Task struct{ ID, Agent string }

// Look charges the budget for examining n agents or instances.
func (s *State) Look(n int) { s.Budget -= n / LooksPerChange }

// WakeAt requests a step no later than t. It ignores the zero time.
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

// Rank converts true to 1 and false to 0, so that true sorts after false.
func Rank(later bool) int {
	if later {
		return 1
	}
	return 0
}

// Union copies b's entries into a, and returns the result. If a is nil, it returns a new map.
func Union[T any](a, b map[string]T) map[string]T {
	if a == nil {
		return maps.Clone(b)
	}
	maps.Copy(a, b)
	return a
}

// Last returns the last n items.
func Last[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

// WithoutFirst is like list[1:], but also clears the first item, so that the backing array doesn't keep it in memory.
func WithoutFirst[T any](list []*T) []*T {
	list[0] = nil
	return list[1:]
}
