package resource

import (
	"errors"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestString(t *testing.T) {
	t.Parallel()
	gpus := Resource{Name: "gpus", Scalar: 2000, Reservations: []Reservation{
		{Type: Static, Role: "a"},
		{Type: Dynamic, Role: "a/b", Principal: "alice", HasPrincipal: true, Labels: []Label{{Key: "k", Value: "v", HasValue: true}, {Key: "x"}}},
	}}
	volume := Resource{Name: "disk", Scalar: 64000, Shared: true, Disk: &Disk{
		Source:      &DiskSource{Type: DiskMount, Root: "/mnt", ID: "d1"},
		Persistence: &Persistence{ID: "v1"}, Volume: &Volume{ContainerPath: "data", ReadOnly: true},
	}}
	for _, tc := range []struct {
		name string
		in   Resources
		want string
	}{
		{"empty", Resources{}, "{}"},
		{"allocated", mustParse(t, "ports:[31000-39999];cpus:63.9").Allocate("*"), "cpus(allocated: *):63.9; ports(allocated: *):[31000-39999]"},
		{"static", mustParse(t, "cpus(other):0.1").Allocate("*"), "cpus(allocated: *)(reservations: [(STATIC,other)]):0.1"},
		{"order", mustParse(t, "zebras:1;disk:3;apples:{b,a};ports:[1-2,4-4];mem:2;cpus:1"), "cpus:1; mem:2; disk:3; ports:[1-2,4-4]; apples:{a, b}; zebras:1"},
		{"refined", collected(t, gpus), "gpus(reservations: [(STATIC,a),(DYNAMIC,a/b,alice,{k: v, x})]):2"},
		{"volume", collected(t, volume), "disk[MOUNT(,d1,):/mnt,v1:data:ro]<SHARED>:64"},
		{"revocable", collected(t, Resource{Name: "cpus", Scalar: 1, Revocable: true}), "cpus{REV}:0.001"},
		{"provider", collected(t, Resource{Name: "cpus", Scalar: 1, Provider: "rp"}), "cpus(provider: rp):0.001"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			if got := tc.in.String(); got != tc.want {
				t.Errorf("got  %s\nwant %s", got, tc.want)
			}
		})
	}
}

func TestNewRejects(t *testing.T) {
	t.Parallel()
	eng := Reservation{Type: Dynamic, Role: "eng"}
	for _, tc := range []struct {
		name string
		in   []Resource
		want string
	}{
		{"negative", []Resource{{Name: "cpus", Scalar: -1000}}, "Resource 'cpus:-1' is invalid: Invalid scalar resource: value <= 0"},
		{"no name", []Resource{{Scalar: 1}}, "Resource ':0.001' is invalid: Empty resource name"},
		{"half a gpu", []Resource{{Name: "gpus", Scalar: 500}}, "Resource 'gpus:0.5' is invalid: The 'gpus' resource must be an unsigned integer"},
		{
			"overlap", []Resource{{Name: "ports", Kind: KindRanges, Ranges: Ranges{{5, 9}, {1, 5}}}},
			"Resource 'ports:[5-9,1-5]' is invalid: ranges [1-5] and [5-9] overlap",
		},
		{
			"backwards", []Resource{{Name: "ports", Kind: KindRanges, Ranges: Ranges{{5, 4}}}},
			"Resource 'ports:[5-4]' is invalid: range [5-4] ends before it begins",
		},
		{"twice", []Resource{{Name: "s", Kind: KindSet, Set: Set{"a", "a"}}}, `Resource 's:{a, a}' is invalid: "a" is in the set twice`},
		{
			"star", []Resource{{Name: "cpus", Scalar: 1000, Reservations: []Reservation{{Type: Static, Role: "*"}}}},
			`Resource 'cpus(reservations: [(STATIC,*)]):1' is invalid: Invalid reservation: role "*" cannot be reserved`,
		},
		{
			"static refinement", []Resource{{Name: "cpus", Scalar: 1000, Reservations: []Reservation{eng, {Type: Static, Role: "eng/a"}}}},
			"Resource 'cpus(reservations: [(DYNAMIC,eng),(STATIC,eng/a)]):1' is invalid: Invalid refined reservation: A refined reservation cannot be STATIC",
		},
		{
			"sideways refinement", []Resource{{Name: "cpus", Scalar: 1000, Reservations: []Reservation{eng, {Type: Dynamic, Role: "engine"}}}},
			"Resource 'cpus(reservations: [(DYNAMIC,eng),(DYNAMIC,engine)]):1' is invalid: " +
				"Invalid refined reservation: role 'engine' is not a refinement of 'eng'",
		},
		{
			"volume of cpus", []Resource{{Name: "cpus", Scalar: 1000, Disk: &Disk{}}},
			"Resource 'cpus[]:1' is invalid: DiskInfo should not be set for cpus resource",
		},
		{"shared cpus", []Resource{{Name: "cpus", Scalar: 1000, Shared: true}}, "Resource 'cpus<SHARED>:1' is invalid: Only persistent volumes can be shared"},
		{
			"revocable and reserved", []Resource{{Name: "cpus", Scalar: 1000, Revocable: true, Reservations: []Reservation{eng}}},
			"Resource 'cpus(reservations: [(DYNAMIC,eng)]){REV}:1' is invalid: Revocable resources cannot be reserved",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			_, err := New(tc.in...)
			if err == nil || err.Error() != tc.want {
				t.Errorf("got  %v\nwant %s", err, tc.want)
			}
		})
	}
}

func TestOverflowIsAnError(t *testing.T) {
	t.Parallel()
	half := collected(t, Resource{Name: "cpus", Scalar: math.MaxInt64/2 + 1})
	if _, err := half.Add(half); !errors.Is(err, ErrOverflow) {
		t.Errorf("add the same resource: got error %v, want ErrOverflow", err)
	}
	if _, err := half.Add(half.Allocate("eng")); !errors.Is(err, ErrOverflow) {
		t.Errorf("add the same name in another role: got error %v, want ErrOverflow", err)
	}
	mount := Resource{Name: "disk", Scalar: math.MaxInt64/2 + 1, Disk: &Disk{Source: &DiskSource{Type: DiskMount}}}
	if _, err := New(mount, mount); !errors.Is(err, ErrOverflow) {
		t.Errorf("two mount disks: got error %v, want ErrOverflow", err)
	}
	if _, err := NewRanges(Range{0, math.MaxUint64}); !errors.Is(err, ErrOverflow) {
		t.Errorf("all integers: got error %v, want ErrOverflow", err)
	}
	if _, err := NewRanges(Range{0, math.MaxInt64/1000 - 2}, Range{math.MaxInt64, math.MaxInt64 + 1}); !errors.Is(err, ErrOverflow) {
		t.Errorf("one integer too many: got error %v, want ErrOverflow", err)
	}
	top, err := NewRanges(Range{math.MaxUint64 - 1, math.MaxUint64 - 1}, Range{math.MaxUint64, math.MaxUint64})
	if want := (Ranges{{math.MaxUint64 - 1, math.MaxUint64}}); err != nil || top.String() != want.String() {
		t.Errorf("highest integers: got %s, %v, want %s", top, err, want)
	}
}

func TestSharedVolumesAreCounted(t *testing.T) {
	t.Parallel()
	volume := collected(t, Resource{
		Name: "disk", Scalar: 64000, Shared: true, Disk: &Disk{Persistence: &Persistence{ID: "v"}, Volume: &Volume{ContainerPath: "a"}},
	})
	two := add(t, volume, volume)
	if two.Len() != 2 || two.Amount("disk") != 64000 || two.Equal(volume) {
		t.Fatalf("two copies: got %s with length %d and amount %s, want length 2 and amount 64", two, two.Len(), two.Amount("disk"))
	}
	one, err := two.Sub(volume)
	if err != nil || !one.Equal(volume) {
		t.Fatalf("two copies minus one: got %s, %v, want %s", one, err, volume)
	}
	if volume.Contains(two) {
		t.Error("one copy contains two copies")
	}
}

func TestWhichDisksCanBeDivided(t *testing.T) {
	t.Parallel()
	disk := func(source *DiskSource, volume string, size Scalar) Resources {
		d := &Disk{Source: source}
		if volume != "" {
			d.Persistence = &Persistence{ID: volume}
		}
		return collected(t, Resource{Name: "disk", Scalar: size, Disk: d})
	}
	for _, tc := range []struct {
		name      string
		source    *DiskSource
		volume    string
		divisible bool
	}{
		{"default", nil, "", true},
		{"path", &DiskSource{Type: DiskPath, Root: "/p"}, "", true},
		{"pool", &DiskSource{Type: DiskRaw}, "", true},
		{"mount", &DiskSource{Type: DiskMount, Root: "/m"}, "", false},
		{"block", &DiskSource{Type: DiskBlock}, "", false},
		{"raw piece", &DiskSource{Type: DiskRaw, ID: "x"}, "", false},
		{"volume", nil, "v", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			whole, part := disk(tc.source, tc.volume, 100), disk(tc.source, tc.volume, 40)
			if got := whole.Contains(part); got != tc.divisible {
				t.Errorf("contains a part of itself: got %t, want %t", got, tc.divisible)
			}
			if got := add(t, whole, part).Len() == 1; got != tc.divisible {
				t.Errorf("merges with a part: got %t, want %t", got, tc.divisible)
			}
			if !whole.Contains(whole) {
				t.Error("doesn't contain itself")
			}
		})
	}
}

func TestVolumePathIsIgnoredWhenComparing(t *testing.T) {
	t.Parallel()
	at := func(path string) Resources {
		return collected(t, Resource{Name: "disk", Scalar: 1, Disk: &Disk{Persistence: &Persistence{ID: "v"}, Volume: &Volume{ContainerPath: path}}})
	}
	if !at("a").Equal(at("b")) || !at("a").Contains(at("b")) {
		t.Error("the same persistent volume at another path compares as different")
	}
}

func TestFilters(t *testing.T) {
	t.Parallel()
	r := mustParse(t, "cpus:1;cpus(eng):2;cpus(eng/web):4;cpus(ops):8;ports(ops):[1-3]")
	for _, tc := range []struct {
		name string
		got  Resources
		want Scalar
	}{
		{"unreserved", r.Unreserved(), 1000},
		{"reserved", r.Reserved(), 14000},
		{"reserved to eng", r.ReservedTo("eng"), 2000},
		{"allocatable to eng", r.AllocatableTo("eng"), 3000},
		{"allocatable to eng/web", r.AllocatableTo("eng/web"), 7000},
		{"allocatable to eng/web/x", r.AllocatableTo("eng/web/x"), 7000},
		{"allocatable to engine", r.AllocatableTo("engine"), 1000},
		{"allocatable to *", r.AllocatableTo("*"), 1000},
		{"flattened", r.Flatten(), 15000},
	} {
		if got := tc.got.Amount("cpus"); got != tc.want {
			t.Errorf("%s: got %s cpus, want %s", tc.name, got, tc.want)
		}
	}
	if got := r.Flatten().Len(); got != 2 {
		t.Errorf("flattened: got %d entries, want 2", got)
	}
	if got := r.Cardinalities().Get("ports"); got != 3000 {
		t.Errorf("cardinality of ports: got %s, want 3", got)
	}
	if got := r.Scalars().Get("ports"); got != 0 {
		t.Errorf("scalar amount of ports: got %s, want 0", got)
	}
	if got := r.Roles(); len(got) != 3 || got[0] != "eng" || got[1] != "eng/web" || got[2] != "ops" {
		t.Errorf("got roles %v, want [eng eng/web ops]", got)
	}
}

func TestContainsDoesNotAllocate(t *testing.T) {
	a := mustParse(t, "cpus:8;cpus(eng):8;mem:100;disk:50;ports:[1-100,200-300]")
	b := mustParse(t, "cpus:1;mem:10;ports:[5-6,250-260]")
	if n := testing.AllocsPerRun(100, func() { _ = a.Contains(b) }); n != 0 {
		t.Errorf("Contains allocates %v times, want 0", n)
	}
	if n := testing.AllocsPerRun(100, func() { _ = a.Amount("cpus") }); n != 0 {
		t.Errorf("Amount allocates %v times, want 0", n)
	}
	if n := testing.AllocsPerRun(100, func() { _ = b.AllocatableTo("eng") }); n != 0 {
		t.Errorf("AllocatableTo allocates %v times when it keeps everything, want 0", n)
	}
}

// The end of each task takes its ports out of all that are in use, which can be thousands of ranges.
func TestManyRangesAreCopiedOnce(t *testing.T) { //nolint:paralleltest // it counts allocations
	var all Ranges
	for i := range uint64(10_000) {
		all = append(all, Range{2 * i, 2 * i})
	}
	some := Ranges{all[7], all[5000]}
	if n := testing.AllocsPerRun(1, func() {
		if !slices.Equal(all.minus(some).union(some), all) {
			t.Error("the result is wrong")
		}
	}); n > 2 {
		t.Errorf("subtracting and adding take %v allocations", n)
	}
}

// Resources are compared all the time, so that must not copy and sort long lists of labels.
func TestManyLabelsAreSortedOnce(t *testing.T) { //nolint:paralleltest // it counts allocations
	reserved := func(labels []Label) Resources {
		return collected(t, Resource{Name: "cpus", Scalar: 1, Reservations: []Reservation{{Type: Dynamic, Role: "a", Labels: labels}}})
	}
	var labels []Label
	for i := range 100 {
		labels = append(labels, Label{Key: string(rune('A' + i))})
	}
	backward := slices.Clone(labels)
	slices.Reverse(backward)
	one, same, other := reserved(labels), reserved(backward), reserved(append([]Label{{Key: "zz"}}, labels[1:]...))
	if n := testing.AllocsPerRun(1, func() {
		if !one.Equal(same) || one.Equal(other) {
			t.Error("the comparison is wrong")
		}
	}); n > 0 {
		t.Errorf("comparing takes %v allocations", n)
	}
	if backward[0] != labels[99] {
		t.Error("the caller's labels have changed")
	}
}

// Short lists of labels keep their order, but compare as if they were sorted.
func TestFewLabelsCompareAsIfSorted(t *testing.T) {
	t.Parallel()
	label := rapid.Custom(func(t *rapid.T) Label {
		return Label{Key: rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "key"), HasValue: rapid.Bool().Draw(t, "has value")}
	})
	rapid.Check(t, func(t *rapid.T) {
		a := rapid.SliceOfN(label, 1, fewLabels).Draw(t, "a")
		b := rapid.Permutation(a).Draw(t, "b")
		if rapid.Bool().Draw(t, "differs") {
			b = append(slices.Clone(b[1:]), label.Draw(t, "other"))
		}
		x, _ := Reservation{Labels: a}.ordered()
		y := x // with an order that is out of date
		y.Labels = b
		y, _ = y.ordered()
		if got, want := compareReservation(x, y), compareLabels(a, b); got != want || !slices.Equal(x.Labels, a) {
			t.Fatalf("got %d and the labels %v, want %d", got, x.Labels, want)
		}
	})
}

func TestOrderOfLabelsDoesNotMatter(t *testing.T) {
	t.Parallel()
	reserved := func(labels ...Label) Resources {
		return collected(t, Resource{Name: "cpus", Scalar: 1, Reservations: []Reservation{{Type: Dynamic, Role: "a", Labels: labels}}})
	}
	a, b, none := Label{Key: "a"}, Label{Key: "b", Value: "v", HasValue: true}, Label{Key: "b"}
	if !reserved(a, b).Equal(reserved(b, a)) || !reserved(b, a).Equal(reserved(a, b)) {
		t.Error("reservations with the same labels in another order aren't equal")
	}
	if reserved(a, b).Equal(reserved(a, none)) || reserved(a).Equal(reserved(a, a)) {
		t.Error("reservations with different labels are equal")
	}
	if got := add(t, reserved(a, b), reserved(b, a)); got.Len() != 1 {
		t.Errorf("got %s, want one merged entry", got)
	}
}

func TestSum(t *testing.T) {
	t.Parallel()
	self := func(r *Resources) Resources { return *r }
	parts := []Resources{mustParse(t, "cpus:1;ports:[1-2]"), mustParse(t, "mem:2"), {}, mustParse(t, "cpus:2"), mustParse(t, "ports:[3-4]")}
	if got := Sum(parts, self); !got.Equal(mustParse(t, "cpus:3;mem:2;ports:[1-4]")) || !Sum(nil, self).IsEmpty() {
		t.Errorf("the sum is %s", got)
	}
	most, err := New(Resource{Name: "cpus", Scalar: math.MaxInt64})
	if got := Sum([]Resources{most, parts[3]}, self); err != nil || !got.Equal(most) {
		t.Errorf("with an overflow, the sum is %s: %v", got, err)
	}
}

func TestByAllocationRole(t *testing.T) {
	t.Parallel()
	one, all := mustParse(t, "cpus:1;mem:2"), Resources{}
	for _, role := range []string{"b", "a", ""} {
		all, _ = all.Add(one.Allocate(role))
		roles := 0
		for role, part := range all.ByAllocationRole {
			if roles++; !part.Equal(one.Allocate(role)) {
				t.Errorf("role %q has %s", role, part)
			}
		}
		if roles != len(all.AllocationRoles()) {
			t.Errorf("%s has %d roles", all, roles)
		}
	}
}
