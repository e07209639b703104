package master

import (
	"runtime"
	"slices"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

// No description takes more memory than its principal is charged for.
func TestFrameworksAreChargedInFull(t *testing.T) { //nolint:paralleltest // it measures the heap
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	minimums := &mesos.OfferFilters{MinAllocatableResources: &mesos.OfferFilters_MinAllocatableResources{
		Quantities: slices.Repeat([]*mesos.OfferFilters_ResourceQuantities{{}}, 1000),
	}}
	for name, one := range map[string]struct {
		suppressed []string
		filters    map[string]*mesos.OfferFilters
	}{
		"a role that is suppressed many times": {suppressed: slices.Repeat([]string{"*"}, MaxRoles)},
		"empty minimums":                       {filters: map[string]*mesos.OfferFilters{"*": minimums}},
	} {
		m, all := newRig(t).m, make([]*Framework, 200)
		before := heap()
		for i := range all {
			info := &mesos.FrameworkInfo{OfferFilters: one.filters}
			parts, err := m.checkInfo(info, one.suppressed, Constraints{})
			if err != nil {
				t.Fatal(err)
			}
			all[i] = &Framework{}
			m.describe(all[i], info, one.suppressed, nil, parts)
		}
		each := (heap() - before) / len(all)
		if each > all[0].charged {
			t.Errorf("%s: a framework takes %d bytes and is charged for %d", name, each, all[0].charged)
		}
		if size := (FrameworkChange{Old: all[0]}).Size(); each > size {
			t.Errorf("%s: a framework takes %d bytes, and its removal counts as %d", name, each, size)
		}
	}
}

// The allocator keeps a principal's filters and some garbage, too, and all of that must stay below 200 MB.
func TestTextsLeaveRoomInTheAllocator(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("x", 30<<10)
	minimums := &mesos.FrameworkInfo{OfferFilters: map[string]*mesos.OfferFilters{"*": {MinAllocatableResources: &mesos.OfferFilters_MinAllocatableResources{
		Quantities: []*mesos.OfferFilters_ResourceQuantities{{Quantities: map[string]*mesos.Value_Scalar{text: {Value: new(1.0)}}}},
	}}}}
	constraints := &scheduler.OfferConstraints{RoleConstraints: map[string]*scheduler.OfferConstraints_RoleConstraints{"*": {
		Groups: []*scheduler.OfferConstraints_RoleConstraints_Group{{AttributeConstraints: []*scheduler.AttributeConstraint{{
			Selector: &scheduler.AttributeConstraint_Selector{Selector: &scheduler.AttributeConstraint_Selector_AttributeName{AttributeName: text}},
		}}}},
	}}}
	for name, size := range map[string]int{"minimums": sizeOf(minimums, nil), "constraints": sizeOf(nil, constraints)} {
		if kept := (64 << 20) / size * len(text); kept > 16<<20 {
			t.Errorf("a principal with 64 MiB can make the allocator keep %d MiB of %s, want at most 16", kept>>20, name)
		}
	}
}
