package fleet

import (
	"math"
	"sort"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// portSet is like resource.Ranges, but takes a quarter of the memory. Every team keeps a list of each agent's free ports, and any tenant's
// tasks can split those into many ranges.
type portSet []struct{ begin, end uint16 }

// newPortSet leaves out numbers that are too large for a port.
func newPortSet(ranges resource.Ranges) portSet {
	set := make(portSet, len(ranges))
	for i, r := range ranges {
		if r.Begin > math.MaxUint16 {
			return set[:i]
		}
		set[i].begin, set[i].end = uint16(r.Begin), uint16(min(r.End, math.MaxUint16))
	}
	return set
}

func (s portSet) ranges() resource.Ranges {
	ranges := make(resource.Ranges, len(s))
	for i, r := range s {
		ranges[i] = resource.Range{Begin: uint64(r.begin), End: uint64(r.end)}
	}
	return ranges
}

func (s portSet) count() (n uint64) {
	for _, r := range s {
		n += uint64(r.end-r.begin) + 1
	}
	return n
}

func (s portSet) has(port int) bool {
	i := sort.Search(len(s), func(i int) bool { return int(s[i].end) >= port })
	return i < len(s) && int(s[i].begin) <= port
}

// at returns the port at a position. Positions past the end wrap around.
func (s portSet) at(position uint64) int {
	position %= s.count()
	for ; position > uint64(s[0].end-s[0].begin); s = s[1:] {
		position -= uint64(s[0].end-s[0].begin) + 1
	}
	return int(s[0].begin) + int(position) //nolint:gosec // it's within the range
}
