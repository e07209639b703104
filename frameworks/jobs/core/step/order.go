package step

import (
	"maps"
	"slices"
	"time"
)

// Sorted returns a map's values in the order of their keys.
func Sorted[T any](m map[string]T) (values []T) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		values = append(values, m[key])
	}
	return values
}

// Earlier takes the zero time to mean never.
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
