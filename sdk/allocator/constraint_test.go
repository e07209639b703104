package allocator_test

import (
	"runtime"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestConstraint(t *testing.T) {
	t.Parallel()
	a := &allocator.Agent{Hostname: "h1", Region: "eu", Attributes: []resource.Attribute{
		{Name: "rack", Text: "r7"}, {Name: "rack", Text: "r8"}, {Name: "n", Kind: resource.AttributeScalar, Scalar: 5000},
	}}
	const attribute = allocator.SelectAttribute
	for _, c := range []struct {
		s    allocator.Selector
		name string
		p    allocator.Predicate
		text string
		want bool
	}{
		{attribute, "rack", allocator.Exists, "", true},
		{attribute, "none", allocator.Exists, "", false},
		{attribute, "none", allocator.NotExists, "", true},
		{attribute, "rack", allocator.NotExists, "", false},
		{attribute, "rack", allocator.TextEquals, "r7", true},
		{attribute, "rack", allocator.TextEquals, "r8", false}, // only the first attribute of a name counts
		{attribute, "none", allocator.TextEquals, "r7", false},
		{attribute, "rack", allocator.TextNotEquals, "r7", false},
		{attribute, "rack", allocator.TextNotEquals, "r8", true},
		{attribute, "none", allocator.TextNotEquals, "r7", true},
		{attribute, "rack", allocator.TextMatches, "r[0-9]", true},
		{attribute, "rack", allocator.TextMatches, "r|7", false}, // must match the whole value
		{attribute, "none", allocator.TextMatches, ".*", false},
		{attribute, "rack", allocator.TextNotMatches, "r[0-9]", false},
		{attribute, "none", allocator.TextNotMatches, ".*", true},
		// Values that aren't text satisfy all text predicates.
		{attribute, "n", allocator.TextEquals, "x", true},
		{attribute, "n", allocator.TextNotEquals, "5", true},
		{attribute, "n", allocator.TextMatches, "x", true},
		{attribute, "n", allocator.TextNotMatches, ".*", true},
		{attribute, "n", allocator.Exists, "", true},
		{allocator.SelectHostname, "", allocator.TextEquals, "h1", true},
		{allocator.SelectRegion, "", allocator.TextEquals, "eu", true},
		{allocator.SelectZone, "", allocator.Exists, "", false},
	} {
		constraint, err := allocator.NewConstraint(c.s, c.name, c.p, c.text)
		if err != nil {
			t.Fatal(err)
		}
		if got := constraint.Match(a); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestRoleConstraints(t *testing.T) {
	t.Parallel()
	host := func(name string) allocator.Constraint {
		c, err := allocator.NewConstraint(allocator.SelectHostname, "", allocator.TextEquals, name)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	group := func(cs ...allocator.Constraint) allocator.ConstraintGroup {
		return allocator.ConstraintGroup{Constraints: cs}
	}
	a := &allocator.Agent{Hostname: "h1"}
	for _, c := range []struct {
		groups []allocator.ConstraintGroup
		want   bool
	}{
		{[]allocator.ConstraintGroup{group(host("h1"))}, true},
		{[]allocator.ConstraintGroup{group(host("h2")), group(host("h1"))}, true},
		{[]allocator.ConstraintGroup{group(host("h1"), host("h2"))}, false},
		{nil, false},
	} {
		if got := (allocator.RoleConstraints{Groups: c.groups}).Match(a); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.groups, got, c.want)
		}
	}
}

func TestNewConstraintRejects(t *testing.T) {
	t.Parallel()
	if _, err := allocator.NewConstraint(allocator.SelectHostname, "", allocator.TextMatches, "("); err == nil {
		t.Error("NewConstraint accepts an invalid regular expression")
	}
	if _, err := allocator.NewConstraint(9, "", allocator.Exists, ""); err == nil {
		t.Error("NewConstraint accepts an unknown selector")
	}
	if _, err := allocator.NewConstraint(allocator.SelectZone, "", 9, ""); err == nil {
		t.Error("NewConstraint accepts an unknown predicate")
	}
}

// Each SUPPRESS sends the allocator another copy of a framework's constraints, and dozens of copies can be waiting.
func TestUnusedExpressionsTakeLittleMemory(t *testing.T) { //nolint:paralleltest // it measures the heap
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	all := make([]allocator.Constraint, 3000)
	before := heap()
	for i := range all {
		var err error
		if all[i], err = allocator.NewConstraint(allocator.SelectHostname, "", allocator.TextMatches, "[a-z]b"); err != nil {
			t.Fatal(err)
		}
	}
	if each := (heap() - before) / len(all); each > 200 {
		t.Errorf("each takes %d bytes", each)
	}
	runtime.KeepAlive(all)
}
