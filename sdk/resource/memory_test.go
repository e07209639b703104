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

// Ranges also merge if they come in different entries, or if the entries have had different roles.
func TestMergedEntriesTakeNoMemory(t *testing.T) {
	t.Parallel()
	for _, role := range []string{"", "web"} {
		even, odd := Resource{Name: "ports", Kind: KindRanges}, Resource{Name: "ports", Kind: KindRanges, Role: role}
		for n := range uint64(500) {
			even.Ranges, odd.Ranges = append(even.Ranges, Range{2 * n, 2 * n}), append(odd.Ranges, Range{2*n + 1, 2*n + 1})
		}
		r, err := New(even, odd)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Allocate("web").items[0].Ranges; len(got) != 1 || cap(got) > 2 {
			t.Errorf("got %d ranges, with room for %d", len(got), cap(got))
		}
	}
}
