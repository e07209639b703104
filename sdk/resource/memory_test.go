package resource

import (
	"slices"
	"testing"
)

// Masters count the memory of resources by what is left after merging.
func TestMergedPartsTakeNoMemory(t *testing.T) {
	t.Parallel()
	ports := Resource{Name: "ports", Kind: KindRanges}
	for n := range uint64(1000) {
		ports.Ranges = append(ports.Ranges, Range{n, n})
	}
	r, err := New(append(slices.Repeat([]Resource{{Name: "cpus", Kind: KindScalar, Scalar: 1}}, 1000), ports)...)
	if err != nil || cap(r.items) > 4 || cap(r.items[1].Ranges) > 2 {
		t.Errorf("got %v and %v, with room for %d resources", r, err, cap(r.items))
	}
}
