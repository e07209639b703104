package allocator

import (
	"maps"
	"math/bits"
	"slices"
	"sync"
	"time"

	contract "github.com/mezzo-cluster/mezzo/sdk/allocator"
)

// filters counts the offer filters that the allocator has been asked to keep, for a metric. It's safe for concurrent use.
//
// There can be a filter for each pair of framework and agent, which is too many to store. So this type groups filters by
// approximate expiry time, and stores only each group's size. If an agent is removed, its filters still count until they expire.
type filters struct {
	mu   sync.Mutex
	ends map[string]map[string]endCounts // keyed by framework, then by role
}

// endCounts maps an expiry time, in Unix milliseconds, to the number of filters that expire then.
type endCounts map[int64]int

func (c endCounts) expire(now time.Time) {
	maps.DeleteFunc(c, func(end int64, _ int) bool { return end <= now.UnixMilli() })
}

// add counts a filter. It rounds the expiry time up by at most a sixteenth of the filter's duration, so that the map
// never has more than a few hundred entries.
func (c endCounts) add(now time.Time, refuse time.Duration) {
	step := int64(1) << bits.Len64(uint64(refuse.Milliseconds())/32) //nolint:gosec // not negative
	end := (now.Add(refuse).UnixMilli()/step + 1) * step
	if c[end]++; c[end] == 1 {
		c.expire(now)
	}
}

func (f *filters) update(now time.Time, u contract.Update) {
	f.mu.Lock()
	defer f.mu.Unlock()
	switch u := u.(type) {
	case contract.Recovered:
		if u.Filter != nil && u.Filter.Refuse > 0 {
			for _, role := range u.Resources.AllocationRoles() {
				f.of(u.Framework, role).add(now, u.Filter.Refuse)
			}
		}
	case contract.Revived:
		maps.DeleteFunc(f.ends[u.Framework], func(role string, _ endCounts) bool { return len(u.Roles) == 0 || slices.Contains(u.Roles, role) })
	case contract.FrameworkChanged:
		maps.DeleteFunc(f.ends[u.Framework.ID], func(role string, _ endCounts) bool { return !slices.Contains(u.Framework.Roles, role) })
	case contract.FrameworkRemoved:
		delete(f.ends, u.ID)
	}
}

func (f *filters) of(framework, role string) endCounts {
	if f.ends == nil {
		f.ends = map[string]map[string]endCounts{}
	}
	if f.ends[framework] == nil {
		f.ends[framework] = map[string]endCounts{}
	}
	if f.ends[framework][role] == nil {
		f.ends[framework][role] = endCounts{}
	}
	return f.ends[framework][role]
}

func (f *filters) count(now time.Time, framework, role string) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	counts := f.ends[framework][role]
	counts.expire(now)
	for _, more := range counts {
		n += more
	}
	return n
}

func (f *filters) clear() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.ends = nil
}
