//go:build linux

package cni

import (
	"math/bits"
	"slices"
	"sort"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// maxStrayRanges is how many ranges of ports are reported for a container. The task's status has no room for more.
const maxStrayRanges = 32

// portSet has a bit for each port. Its size is fixed, because a tenant can cheaply share thousands of listeners among many containers.
type portSet [1 << 16 / 64]uint64

func (s *portSet) add(port uint64) { s[port/64] |= 1 << (port % 64) }

// all yields the ports in order. s may be nil.
func (s *portSet) all(yield func(uint64) bool) {
	for n := uint64(0); s != nil && n < uint64(len(s)); n++ {
		for word := s[n]; word != 0; word &= word - 1 {
			if !yield(n*64 + uint64(bits.TrailingZeros64(word))) { //nolint:gosec // never negative
				return
			}
		}
	}
}

// stray returns the first ranges of ports that are checked, and are in none of the allowed lists. Each list must be sorted, without overlaps.
func (s *portSet) stray(checked resource.Ranges, allowed ...resource.Ranges) (found resource.Ranges) {
	for port := range s.all {
		in := func(r resource.Ranges) bool {
			n := sort.Search(len(r), func(n int) bool { return r[n].End >= port })
			return n < len(r) && r[n].Begin <= port
		}
		switch last := len(found) - 1; {
		case !in(checked) || slices.ContainsFunc(allowed, in):
		case last >= 0 && found[last].End+1 == port:
			found[last].End = port
		case len(found) == maxStrayRanges:
			return found
		default:
			found = append(found, resource.Range{Begin: port, End: port})
		}
	}
	return found
}
