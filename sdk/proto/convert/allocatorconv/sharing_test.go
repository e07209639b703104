package allocatorconv_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/sdk/allocator"
	"github.com/mezzo-cluster/mezzo/sdk/proto/convert/allocatorconv"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

var noon = time.Date(2026, 5, 1, 12, 0, 0, 7, time.UTC)

func sharingUpdates(r resource.Resources) []allocator.Update {
	pieces := []allocator.Piece{{Agent: "a", Amounts: r.Cardinalities(), Count: 3}, {Amounts: r.Scalars(), Count: 1}}
	return []allocator.Update{
		allocator.Waiting{Framework: "f"},
		allocator.Waiting{Framework: "f", Requests: []allocator.Request{{Role: "dev", Pieces: pieces, Since: noon}}},
		allocator.InUse{Framework: "f", Agent: "a", Resources: r},
		allocator.InUse{Framework: "f", Agent: "a"},
		allocator.Borrowed{Framework: "f", Agent: "a", Task: "t", Resources: r, Since: noon},
		allocator.Returned{Framework: "f", Agent: "a", Task: "t"},
		allocator.BorrowedOffer{Framework: "f", Agent: "a", Resources: r},
		allocator.OfferSettled{Framework: "f", Agent: "a", Resources: r},
		allocator.Noticed{Notice: allocator.Notice{Framework: "f", Agent: "a", Resources: r, Deadline: noon, Tasks: []string{"t", "u"}, Owner: "ops"}},
		allocator.FrameworkAdded{Framework: allocator.Framework{ID: "f", Borrowing: allocator.BorrowingUnwanted}},
	}
}

func drawSharingUpdate(t *rapid.T) allocator.Update {
	return rapid.SampledFrom(sharingUpdates(drawResources(t))).Draw(t, "update")
}

func TestSharingUpdatesLoseNoField(t *testing.T) {
	t.Parallel()
	want := sharingUpdates(parse(t, "cpus:2;ports:[1-4]").Allocate("dev"))
	var d allocatorconv.Decoder
	got, err := d.Request(encoded(t, slices.Collect(allocatorconv.UpdatesFrames(0, 1, want))[0]))
	if err != nil || text(got.Updates) != text(want) {
		t.Errorf("got  %+v, %v\nwant %+v", got.Updates, err, want)
	}
}

// A master that doesn't support lending must not offer borrowed resources as ordinary ones. So a borrowed allocation leaves
// the usual resources field empty, which makes such a master refuse it.
func TestBorrowedAllocationHasNoOrdinaryResources(t *testing.T) {
	t.Parallel()
	if p := allocatorconv.AllocationToProto(&allocator.Allocation{Resources: parse(t, "cpus:1"), Borrowed: true}); p.GetResources() != nil {
		t.Errorf("got %v", p)
	}
}

func TestNotices(t *testing.T) {
	t.Parallel()
	long := allocator.Notice{Framework: "f", Agent: "a", Resources: parse(t, "cpus:1"), Deadline: noon, Tasks: []string{strings.Repeat("t", 600<<10)}}
	want := []allocator.Notice{long, long, {Framework: "f", Agent: "withdrawn"}}
	var d allocatorconv.Decoder
	var got []allocator.Notice
	frames := 0
	for rest := want; len(rest) > 0; frames++ {
		var frame allocatorconv.Frame
		frame, rest = allocatorconv.NoticesFrame(rest)
		r, err := d.Response(encoded(t, frame))
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, r.Notices...)
	}
	if frames != 2 || text(got) != text(want) {
		t.Errorf("got %d notices in %d frames, want the same 3 in 2", len(got), frames)
	}
	for _, bad := range []allocator.Notice{{Agent: "a"}, {Framework: "f"}, {Framework: "f", Agent: "a", Tasks: []string{"no deadline"}}} {
		frame, _ := allocatorconv.NoticesFrame([]allocator.Notice{bad})
		if _, err := d.Response(encoded(t, frame)); err == nil {
			t.Errorf("%+v was accepted", bad)
		}
	}
}

func TestReports(t *testing.T) {
	t.Parallel()
	cpus := func(n float64) map[string]float64 { return map[string]float64{"cpus": n} }
	shares := []allocator.Share{{Role: "idle"}, {
		Role: "dev", Fair: cpus(1), Lendable: cpus(2), Lent: cpus(3), Borrowed: cpus(4), Borrow: true, HeldBack: cpus(5), Borrowable: cpus(6),
		Waiters: []allocator.Waiter{{Framework: "f", Since: noon, Wants: cpus(5), Kept: cpus(6), Code: "c", Text: "t", Until: noon.Add(1)}},
	}}
	request := allocator.UsageRequest{Since: noon, Until: noon.Add(1), Step: time.Hour}
	usage := allocator.Usage{Since: noon, Until: noon.Add(3), Prices: cpus(1), Currency: "EUR", Records: []allocator.UsageRecord{
		{Start: noon.Add(1), End: noon.Add(2), Role: "dev", Principal: "p", Framework: "n", Hours: cpus(2)},
	}}
	got := []any{
		allocatorconv.SharesFromProto(allocatorconv.SharesToProto(shares)),
		allocatorconv.UsageRequestFromProto(allocatorconv.UsageRequestToProto(request)),
		allocatorconv.UsageFromProto(allocatorconv.UsageToProto(usage)),
	}
	if want := []any{shares, request, usage}; !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}
