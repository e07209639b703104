package allocatorconv_test

import (
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/proto/handshake"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// One framework uses a reservation with a long label in many roles, and a very large set.
func TestLongUpdatesAreSplit(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 60_000)
	all := []resource.Resource{{Name: "set", Kind: resource.KindSet, Role: "a"}}
	for i := range 300 {
		all[0].Set = append(all[0].Set, fmt.Sprint(i, long))
		all = append(all, resource.Resource{Name: "cpus", Scalar: 1, Role: fmt.Sprint("a/", i), Reservations: []resource.Reservation{
			{Type: resource.Dynamic, Role: "a", Labels: []resource.Label{{Key: long}}},
		}})
	}
	used, err := resource.New(all...)
	if err != nil {
		t.Fatal(err)
	}
	added := allocator.AgentAdded{Agent: allocator.Agent{ID: "x"}, Uses: []allocator.Use{{Framework: "f", Resources: used}}}
	if got, _ := receive(t, allocatorconv.SnapshotFrames(allocator.Snapshot{Updates: []allocator.Update{added}}, 1<<20)); !got.Equal(used) {
		t.Errorf("the snapshot has %d of %d resources", got.Len(), used.Len())
	}
	got, sequences := receive(t, allocatorconv.UpdatesFrames(6, 7, []allocator.Update{allocator.Recovered{Framework: "f", Agent: "x", Resources: used}}))
	if !got.Equal(used) || slices.Index(sequences, 7) != len(sequences)-1 {
		t.Errorf("the updates have %d of %d resources, and the sequences %v", got.Len(), used.Len(), sequences)
	}
	if n := len(encoded(t, allocatorconv.AnswersFrame(slices.Repeat([]allocator.Answer{{Refused: long}}, handshake.MaxBatch)))); n > handshake.MaxMessage {
		t.Errorf("the answers have %d bytes", n)
	}
}

// Nobody gets offers while the master encodes a snapshot, so it must not encode a long update again for each split.
func TestLongUpdatesAreEncodedOnce(t *testing.T) {
	long := strings.Repeat("x", 255)
	volume := resource.Resource{
		Name: "disk", Scalar: 1, Role: "a", Shared: true, Reservations: []resource.Reservation{{Type: resource.Static, Role: "a"}},
		Disk: &resource.Disk{Persistence: &resource.Persistence{ID: long}, Volume: &resource.Volume{ContainerPath: long}},
	}
	allocationsForEach := func(copies int) float64 {
		used, err := resource.New(slices.Repeat([]resource.Resource{volume}, copies)...)
		if err != nil {
			t.Fatal(err)
		}
		added := allocator.AgentAdded{Agent: allocator.Agent{ID: "x"}, Uses: []allocator.Use{{Framework: "f", Resources: used}}}
		frames := allocatorconv.SnapshotFrames(allocator.Snapshot{Updates: []allocator.Update{added}}, 1<<20)
		if got, _ := receive(t, frames); used.Size() > 2<<20 && !got.Equal(used) {
			t.Errorf("the snapshot has %d of %d copies", got.Len(), copies)
		}
		return testing.AllocsPerRun(1, func() { _ = slices.Collect(frames) }) / float64(copies)
	}
	if short, long := allocationsForEach(1000), allocationsForEach(10_000); long > 1.5*short {
		t.Errorf("allocations per copy: %.1f in a long update, but %.1f in a short one", long, short)
	}
}

func receive(t *testing.T, frames iter.Seq[allocatorconv.Frame]) (sum resource.Resources, sequences []uint64) {
	t.Helper()
	var d allocatorconv.Decoder
	for f := range frames {
		data := encoded(t, f)
		r, err := d.Request(data)
		if err != nil || len(data) > handshake.MaxMessage {
			t.Fatalf("a frame of %d bytes: %v", len(data), err)
		}
		sequences = append(sequences, r.Sequence)
		for _, u := range r.Updates {
			switch u := u.(type) {
			case allocator.Allocated:
				sum, _ = sum.Add(u.Resources)
			case allocator.Recovered:
				sum, _ = sum.Add(u.Resources)
			}
		}
	}
	return sum, sequences
}
